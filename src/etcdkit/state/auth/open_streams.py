"""Open streams: those that go on sending data after their permission was checked. They end when it is withdrawn.

    a change of users, roles or the switch is applied  >  review()  >  check() of each stream  >  end(AccessWithdrawn)

The applier calls `review` before it applies the next entry, and after a snapshot has replaced the state. So a stream
gets nothing that was written after the change, and sending an event needs no check.

The whole stream ends, with a code after which clients reconnect and log in again. Patroni would ignore a cancelled
watch, and keep a stale cache.

Streams that are built on a watch end with it: election observers, lock waiters, the gateway, the dashboard and the gRPC
proxy. Two kinds need no entry here. A keep-alive stream checks each request, and a snapshot has only older data.

Upstream checks a stream only when it begins.
"""

from collections.abc import Callable

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.base.loop.isolation import isolated, report_failure

# Raises EtcdError unless the stream still has its permission.
type Check = Callable[[], None]
type End = Callable[[EtcdError], None]


class AccessWithdrawn(EtcdError):
    """The status of a stream that has lost its permission."""

    code = UNAVAILABLE
    text = "etcdserver: access was withdrawn"


class OpenStreams:
    """Those of one member, of the v3 and the v2 API."""

    def __init__(self) -> None:
        self._streams: dict[int, tuple[Check, End]] = {}
        self._last_id = 0

    def __len__(self) -> int:
        return len(self._streams)

    def add(self, check: Check, end: End) -> int:
        """Add a stream in the turn in which it was permitted. Return its id, which is never 0."""
        self._last_id += 1
        self._streams[self._last_id] = check, end
        return self._last_id

    def remove(self, stream_id: int) -> None:
        """The stream is over. An unknown id is ignored."""
        self._streams.pop(stream_id, None)

    def review(self) -> None:
        """End the streams that have lost their permission."""
        lost = [stream_id for stream_id, (check, _) in self._streams.items() if not _passes(check)]
        for stream_id in lost:
            if stream_id in self._streams:  # the end of one may have closed another
                _, end = self._streams.pop(stream_id)
                with isolated("the end of a stream"):
                    end(AccessWithdrawn())


def _passes(check: Check) -> bool:
    try:
        check()
    except EtcdError:
        return False
    except Exception as error:
        report_failure("a permission check", error)
        return False
    return True
