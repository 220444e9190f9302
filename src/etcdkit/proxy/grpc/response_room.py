"""The memory for the response to one read. It is claimed when the response begins to arrive, and so has a known size.

So a read holds nothing while it waits for a member. A response that finds no room is cancelled, which frees the
member's memory, too. The read then waits for a grant of that size, and asks again.
"""

from etcdkit.transport.flow.budget import Accounts
from etcdkit.transport.flow.pool import Claim
from etcdkit.transport.flow.sizes import CALL_BYTES
from etcdkit.transport.flow.waiting import wait_granted


class ResponseRoom:
    """Its owner must call `release`."""

    def __init__(self, accounts: Accounts) -> None:
        self._accounts = accounts
        self._claim: Claim | None = None
        self.refused_bytes = 0

    def admit(self, size: int) -> bool:
        """Return whether a response of this size may be received."""
        if size <= CALL_BYTES:
            return True
        account = self._accounts.for_response(size)
        if self._claim is None:
            self._claim = account.try_claim(size)
        elif size > self._claim.size:  # a list that keeps growing must not wait again and again
            self._claim.release()
            self._claim = account.take(size)
        self.refused_bytes = size if self._claim is None else 0
        return self._claim is not None

    async def wait_granted(self) -> None:
        """Wait for room for the response that was refused. The next one is admitted."""
        self._claim = await wait_granted(self._accounts.for_response(self.refused_bytes), self.refused_bytes)

    def release(self) -> None:
        if self._claim is not None:
            self._claim.release()
