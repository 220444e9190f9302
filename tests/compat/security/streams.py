"""Opens a stream, and tells whether it was allowed."""

from typing import Any, Final

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.auth_operations import Player
from tests.support.compat.both import path_of
from tests.support.patience import PATIENCE_SECONDS

ALLOWED: Final = (0, "")

# A stream that ended well, and told nothing.
NOTHING: Final = (0, "nothing")


def ask_stream(player: Player, method: str, request: Any, caller: bytes) -> tuple[int, str]:
    """Return how the stream ended, or ALLOWED when a first message came. Of a watch: why it was cancelled."""
    stream = player.channel.stream(path_of(method), player.metadata(caller))
    is_watch = isinstance(request, pb.WatchCreateRequest)
    try:
        stream.write((pb.WatchRequest(create_request=request) if is_watch else request).SerializeToString())
        if not is_watch:
            stream.finish_writing()
        message = stream.read(PATIENCE_SECONDS)
    except EtcdError as error:
        return error.code, error.text
    finally:
        stream.cancel()
    if message is None:
        return NOTHING
    return (0, pb.WatchResponse.FromString(message).cancel_reason) if is_watch else ALLOWED
