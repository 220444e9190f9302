"""What a watch call writes."""

from etcdkit.api.v3.watch_call import SHARED_BYTES_MIN, WatchCall
from etcdkit.state.watch.response import Fanout
from tests.unit.api.v3.fake_call import FakeCall


class Chunks(FakeCall):
    """Keeps messages as they are given."""

    def __init__(self) -> None:
        super().__init__()
        self.given: list[bytes | list[bytes]] = []

    def write(self, message: bytes | list[bytes]) -> bool:
        self.given.append(message)
        return super().write(message)


def test_large_bodies_are_the_same_object_for_everybody() -> None:
    tail = bytes(SHARED_BYTES_MIN)
    calls = [Chunks(), Chunks()]
    for number, call in enumerate(calls):
        handler = WatchCall(None, call, number, requires_leader=False)
        handler.write_all([b"created", Fanout(b"head", (b"1", b"2"), tail), Fanout(b"head", (b"3",), b"small")])

    for call in calls:
        assert call.written == [b"created", b"head1" + tail, b"head2" + tail, b"head3small"]
        assert [message[-1] is tail for message in call.given if isinstance(message, list)] == [True, True]
