"""Charges HTTP requests to the budget: those of an HTTP/1.1 connection, or one request over HTTP/2.

A large body is read only after a grant, which is held until the response begins. The application finds the `HttpFlow`
in the state of its scope, and charges its responses to the `accounts`.
"""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Final

from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.flow.pool import Account, Claim, Pool
from etcdkit.transport.flow.sizes import PROGRESS_BYTES, REQUEST_COPIES
from etcdkit.transport.flow.stalls import Holder
from etcdkit.transport.flow.waiting import wait_granted

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

STATE_KEY: Final = "flow"
# A smaller body needs no grant: it has arrived with its head.
SMALL_BODY_BYTES: Final = 16 * 1024


class HttpFlow:
    """One request at a time. Implements `HolderSource` and `Holder` of `stalls`."""

    def __init__(
        self,
        budget: Budget,
        peer: str,
        *,
        body_bytes_max: int,
        find_send_position: Callable[[], int | None],
        abort: Callable[[], None],
    ) -> None:
        """`find_send_position` returns a number that changes while the client reads, or None if nothing is unsent."""
        self.peer = peer
        self.accounts = budget.open_accounts(peer)
        self.may_stall = False  # the application limits this response's unsent data and its age
        self._budget = budget
        self._connections = budget.stalls.connections
        self._body_bytes_max = body_bytes_max
        self._find_send_position = find_send_position
        self._abort = abort
        self.received_bytes = 0
        self.sent_pieces = 0
        self.is_receiving = False
        self._running = 0
        self._buffered: Claim | None = None

    async def run(self, app: ASGIApp, scope: Scope, receive: Receive, send: Send) -> None:
        """Let `app` answer a request."""
        request = _ChargedRequest(self, scope, receive, send)
        self.may_stall = False
        self._running += 1
        self._update_registration()
        try:
            await app(scope, request.receive, request.send)
        finally:
            request.end_upload()
            self._running -= 1
            self._update_registration()

    async def wait_for_upload(self, scope: Scope, announced_bytes: int) -> Claim:
        size = min(announced_bytes or self._body_bytes_max, self._body_bytes_max)
        return await wait_granted(self._choose_account(scope), REQUEST_COPIES * size)

    def _choose_account(self, scope: Scope) -> Account:
        if scope["path"].startswith("/v2/") and not self._budget.is_v2_closed():
            return self.accounts.uploads  # the v2 API has users of its own, and guests
        return self.accounts.anonymous if self._budget.lacks_token(scope["headers"]) else self.accounts.uploads

    def set_buffered(self, size: int) -> None:
        """Count the bytes in the transport's buffer. A response that is written at once stays there."""
        if self._buffered is not None:
            self._buffered.release()
            self._buffered = None
        account = self.accounts.for_response(size)
        if size and not self.may_stall and account.pool.maybe_shed(account, size):
            self.shed()
        elif size:
            self._buffered = account.take(size)
        self._update_registration()

    def _update_registration(self) -> None:
        if self._running or self._buffered is not None:
            self._connections[self] = None
        else:
            self._connections.pop(self, None)

    def has_unsent_data(self) -> bool:
        """Return whether written data waits for the client."""
        return self._find_send_position() is not None

    def find_holders(self, pool: Pool) -> list[tuple[Holder, int]]:
        accounts = self.accounts
        waiting = [accounts.uploads, accounts.anonymous] if self.is_receiving else []
        if self.has_unsent_data() and not self.may_stall:
            waiting += [accounts.responses, accounts.lists, accounts.streams]
        return [(self, account.used_bytes) for account in waiting if account.pool is pool and account.used_bytes]

    @property
    def progress(self) -> int:
        return hash((self.received_bytes // PROGRESS_BYTES, self.sent_pieces, self._find_send_position()))

    def shed(self) -> None:
        """End the response so that the client sees that it is incomplete."""
        self._abort()


class _ChargedRequest:
    """The `receive` and `send` of one request."""

    def __init__(self, flow: HttpFlow, scope: Scope, receive: Receive, send: Send) -> None:
        self._flow = flow
        self._scope = scope
        self._receive = receive
        self._send = send
        self._received_bytes = 0
        self._is_uploading: bool = scope["type"] == "http"
        self._upload: Claim | None = None

    async def receive(self) -> Message:
        flow = self._flow
        if self._is_uploading and self._upload is None:
            announced_bytes = _find_length(self._scope)
            if max(announced_bytes, self._received_bytes) > SMALL_BODY_BYTES:
                self._upload = await flow.wait_for_upload(self._scope, announced_bytes)
        flow.is_receiving = self._is_uploading
        message = await self._receive()
        flow.is_receiving = False
        size = len(message.get("body", b""))
        flow.received_bytes += size
        self._received_bytes += size
        self._is_uploading = self._is_uploading and bool(message.get("more_body", False))
        return message

    def send(self, message: Message) -> Awaitable[None]:
        self.end_upload()
        self._flow.sent_pieces += 1
        return self._send(message)

    def end_upload(self) -> None:
        self._is_uploading = False
        if self._upload is not None:
            self._upload.release()


def run_charged(app: ASGIApp, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
    """Run `app`, with the scope's `HttpFlow` if it has one."""
    flow = find_flow(scope)
    return app(scope, receive, send) if flow is None else flow.run(app, scope, receive, send)


def find_flow(scope: Scope) -> HttpFlow | None:
    flow: HttpFlow | None = scope.get("state", {}).get(STATE_KEY)
    return flow


def _find_length(scope: Scope) -> int:
    for name, value in scope["headers"]:
        if name == b"content-length" and value.isdigit() and len(value) < 20:
            return int(value)
    return 0
