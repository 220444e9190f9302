"""A watch of the synchronous client: `for response in client.watch(watch_request(b"k", prefix=True))`."""

from time import monotonic

from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import Failure, classify
from etcdkit.client.rpc.dialing import DIAL_SECONDS_DEFAULT
from etcdkit.client.rpc.watch_stream import WatchStream
from etcdkit.transport.grpc.blocking import BlockingStream


class Watcher(WatchStream):
    """One watch on a stream of its own. If the server cancels it, iteration ends after the response that says so."""

    def __enter__(self) -> Watcher:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __del__(self) -> None:
        """A loop that was left by `break` or an exception must not leave the watch at the server."""
        if self._stream is not None:
            self._stream.cancel()

    def _open(self, deadline: float | None, *, is_start: bool) -> BlockingStream:
        if is_start or deadline is None:
            return self._open_new(deadline)
        try:
            return self._open_new(max(deadline, monotonic() + DIAL_SECONDS_DEFAULT))  # time for TLS and a login
        except EtcdError as error:
            if classify(error) is Failure.TIMED_OUT:
                raise TimeoutError(error.reason) from None
            raise
