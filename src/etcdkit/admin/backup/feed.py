"""A watch of all keys that ends with its connection.

The client's own watch resumes after a lost connection, and then the cluster may be another one. A feed does not. Its
client has one endpoint, so calls share the watch's connection: if the watch is alive after a call, the member that
answered is the one that is watched.
"""

from collections import deque
from typing import Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.core.attempts import LIMITED_SECONDS_MAX
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.errors import client_error
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import rpc_pb2 as rpc

# A read with this timeout takes only what has arrived already.
NO_WAIT: Final = 0.0


class Feed:
    """The changes after a revision, from one member."""

    def __init__(self, client: RpcClient, after: int, dial_seconds: float) -> None:
        """Start the watch. Raise EtcdError."""
        assert len(client.endpoints) == 1
        self.client = client
        client.limited_seconds = LIMITED_SECONDS_MAX  # A new connection would have to read all keys again.
        self._arrived: deque[bytes] = deque()
        self._failure: EtcdError | None = None
        request = rpc.WatchRequest(create_request=watch_request(b"", prefix=True, start_revision=after + 1))
        try:
            self._stream = client.open_stream(method.WATCH_PATH, client.deadline(dial_seconds))
            self._stream.write(request.SerializeToString())
        except EtcdError as error:
            client.close()
            failure = client_error(error)
            failure.is_unsent = True
            raise failure from None

    @property
    def has_backlog(self) -> bool:
        """Whether `confirm` has left responses for `read`."""
        return bool(self._arrived)

    def read(self, seconds: float) -> rpc.WatchResponse | None:
        """Return the next response, or None if none comes in time. Raise EtcdError after the last one."""
        if self._arrived or self._maybe_receive(seconds):
            return rpc.WatchResponse.FromString(self._arrived.popleft())
        if self._failure is not None:
            raise self._failure
        return None

    def confirm(self) -> None:
        """Raise EtcdError unless the client's answers so far came over the connection of the watch."""
        while self._maybe_receive(NO_WAIT):
            pass
        if self._failure is not None:
            raise self._failure

    def close(self) -> None:
        self.client.close()

    def _maybe_receive(self, seconds: float) -> bool:
        if self._failure is not None:
            return False
        try:
            message = self._stream.read(seconds)
        except TimeoutError:
            return False
        except EtcdError as error:
            self._failure = client_error(error)
            return False
        if message is None:
            self._failure = EtcdError("the member has ended the watch", UNAVAILABLE)
            return False
        self._arrived.append(message)
        return True
