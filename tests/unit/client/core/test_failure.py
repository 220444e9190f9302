"""The kind of each failure, in the wordings of several versions."""

import pytest

from etcdkit.base import errors as etcd
from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import Failure, classify
from etcdkit.client.rpc.errors import client_error, closed_error


@pytest.mark.parametrize(
    ("status", "kind"),
    [
        (EtcdError("there is no connection available", etcd.UNAVAILABLE), Failure.NOT_SENT),
        (EtcdError("transport is closing", etcd.UNAVAILABLE), Failure.UNAVAILABLE),
        (EtcdError("server closed the stream without sending trailers", etcd.INTERNAL), Failure.UNAVAILABLE),
        (etcd.Timeout(), Failure.UNAVAILABLE),
        (EtcdError("stream terminated by RST_STREAM with error code: 2", etcd.INTERNAL), Failure.UNAVAILABLE),
        (EtcdError("the answer is not well-formed gRPC", etcd.INTERNAL), Failure.INTERNAL),
        (EtcdError("context deadline exceeded", etcd.DEADLINE_EXCEEDED), Failure.TIMED_OUT),
        (EtcdError("context canceled", etcd.CANCELED), Failure.CANCELED),
        (etcd.NoLeader(), Failure.NO_LEADER),
        (etcd.NotSupportedForLearner(code=etcd.UNAVAILABLE), Failure.LEARNER),
        (etcd.NotSupportedForLearner(code=etcd.FAILED_PRECONDITION), Failure.LEARNER),
        (etcd.InvalidAuthToken(), Failure.STALE_TOKEN),
        (EtcdError("auth: invalid auth token"), Failure.STALE_TOKEN),
        (etcd.UserEmpty(), Failure.STALE_TOKEN),
        (etcd.AuthOldRevision(), Failure.AUTH_CHANGED),
        (EtcdError("auth: revision in header is old"), Failure.AUTH_CHANGED),
        (etcd.RequestTooManyRequests(), Failure.RATE_LIMITED),
        (etcd.AuthFailed(), Failure.FINAL),
        (etcd.PermissionDenied(), Failure.FINAL),
        (closed_error(), Failure.FINAL),
        (etcd.NoSpace(), Failure.OTHER),
    ],
    ids=str,
)
def test_a_status_and_the_error_made_of_it_have_one_kind(status, kind):
    assert classify(status) is classify(client_error(status)) is kind
