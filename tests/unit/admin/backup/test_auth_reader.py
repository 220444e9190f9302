"""What a follower notes of access control if the member does not simply answer."""

import pytest

from etcdkit.admin.archive.auth_state import LOCKED_OUT
from etcdkit.admin.backup.times import Times
from etcdkit.base.errors import UNIMPLEMENTED, EtcdError, PermissionDenied, UserEmpty
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.admin.backup.fake_client import cluster_after_4, follower_of, put, take_steps


def failing_with(error):
    def call(method, request):
        raise error

    client = cluster_after_4()
    client.call = call
    return client


def test_a_cluster_with_members_of_3_4_is_not_asked(tmp_path):
    follower = follower_of(Times(tmp_path / "times"), failing_with(AssertionError()), cluster_version=b"3.4.0")
    assert follower.feed is not None and follower.auth.take_readings() is None


@pytest.mark.parametrize("error", [EtcdError("unknown method", UNIMPLEMENTED), PermissionDenied()])
def test_the_keys_are_followed_without_an_answer(tmp_path, error):
    follower = follower_of(Times(tmp_path / "times"), failing_with(error))
    assert follower.feed is not None and follower.auth.take_readings() == [] and not follower.auth.has_changed


@pytest.mark.parametrize(("error", "has_changed"), [(UserEmpty(), True), (EtcdError("gone"), False)])
def test_a_refusal_of_the_archiver_shows_a_change(tmp_path, error, has_changed):
    client = cluster_after_4(rpc.WatchResponse(events=[put(b"a", 5)]), error, revision=4)
    follower = follower_of(Times(tmp_path / "times"), client)
    list(take_steps(follower, 2))
    last = follower.auth.take_readings()[-1]
    assert follower.auth.has_changed == has_changed == ((last.revision, last.state) == (5, LOCKED_OUT))
