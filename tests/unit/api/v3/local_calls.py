"""Stand-ins for the services and streams of calls within the process."""

from etcdkit.base.errors import NoLeader
from etcdkit.transport.grpc.call import Call


class Recorder:
    """A stream's handler that notes what happens to it."""

    def __init__(self, call: Call) -> None:
        self.call = call
        self.events: list[object] = []

    def on_message(self, message: bytes, /) -> None:
        self.events.append(message)

    def on_end(self) -> None:
        self.events.append("end")

    def on_close(self, error: int, /) -> None:
        self.events.append(error)

    def on_drain(self) -> None:
        self.events.append("drain")


class Streams:
    def __init__(self) -> None:
        self.opened: list[Recorder] = []

    def open(self, call: Call) -> Recorder:
        self.opened.append(Recorder(call))
        return self.opened[-1]


def refuse(call: Call) -> None:
    call.fail(NoLeader.code, NoLeader.text)
