"""A client's call with one answer, as the proxy sees it."""

from etcdkit.transport.http2.server import UnaryMethod
from tests.support.patience import until
from tests.support.transport.by_hand import ByHand
from tests.unit.api.v3.fake_call import FakeCall


class ProxiedCall(FakeCall):
    """`answer` is set once the call has been answered, `status` if it failed."""

    def __init__(self, path: bytes, message: bytes = b"", *, token: bytes = b"") -> None:
        super().__init__(metadata={b"token": token} if token else {})
        self.accounts = ByHand().budget.common
        self.path = path
        self.message = message
        self.answer: bytes | None = None

    def respond(self, message: bytes | list[bytes]) -> None:
        assert isinstance(message, bytes)
        self.answer = message


async def ask(method: UnaryMethod, call: ProxiedCall) -> bytes:
    """Give the call to a method; return the answer. A failed call fails the test."""
    method.handler(call)
    await until(lambda: call.answer is not None or call.status)
    assert call.answer is not None, call.status
    return call.answer
