"""What may be shared, and how one response serves many clients. How it is shared: `test_watch.py`."""

import pytest

from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.shared_watch import Terms, with_watch_id


def test_start_and_id_of_a_watch_do_not_keep_it_from_being_shared() -> None:
    request = rpc.WatchCreateRequest(key=b"k", start_revision=1, watch_id=1, progress_notify=True)
    one, other = Terms(b"", rpc.WatchCreateRequest(key=b"k")), Terms(b"", request)

    assert one.name == other.name != Terms(b"t", rpc.WatchCreateRequest(key=b"k")).name


@pytest.mark.parametrize("watch_id", [0, 1, 1 << 40, -1])
def test_a_response_gets_the_id_of_the_client(watch_id: int) -> None:
    message = rpc.WatchResponse(created=True).SerializeToString()

    response = rpc.WatchResponse.FromString(b"".join(with_watch_id(message, watch_id)))

    assert (response.watch_id, response.created) == (watch_id, True)
