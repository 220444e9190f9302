"""The received and the unsent bytes of one stream, and their share of the memory budget."""

from typing import TYPE_CHECKING, Final

from etcdkit.transport.http2.limits import SHARED_BYTES_MIN

if TYPE_CHECKING:
    from etcdkit.transport.flow.pool import Account

# A window must stay below 2 GiB, whatever size of messages is allowed.
GRANTED_WINDOW_BYTES_MAX: Final = 1 << 30


class ReceivedBytes:
    """Bytes that no handler has got yet. The stream's window limits them, unless their first message has a grant."""

    def __init__(self, account: Account) -> None:
        self.data = bytearray()
        self.granted_bytes = 0  # the size of the first message with its prefix, if a claim covers it
        self.held_bytes = 0  # Invariant: the account has them; they are the part of `data` without a grant.
        self._account = account
        self._credit_bytes = 0  # our window updates, less what was received

    def add(self, data: bytes, window_bytes: int) -> None:
        self.data += data
        self._credit_bytes -= window_bytes
        self._recount()

    def set_grant(self, size: int) -> None:
        self.granted_bytes = size
        self._recount()

    def drop(self, size: int) -> None:
        del self.data[:size]
        self.set_grant(0)

    def take_window_update(self, window_bytes: int) -> int:
        """Return by how much the window must grow now. It grows in steps of at least half its announced size."""
        missing_bytes = min(self.granted_bytes - len(self.data), GRANTED_WINDOW_BYTES_MAX) - self._credit_bytes
        if 2 * missing_bytes < window_bytes:
            return 0
        self._credit_bytes += missing_bytes
        return missing_bytes

    def _recount(self) -> None:
        held_bytes = max(len(self.data) - self.granted_bytes, 0)
        self._account.add(held_bytes - self.held_bytes)
        self.held_bytes = held_bytes


class UnsentBytes:
    """Pieces of messages. They are not copied, because many streams may send the same one."""

    def __init__(self) -> None:
        self.account: Account | None = None  # None: the budget does not count them
        self.size_bytes = 0
        self.sent_bytes = 0
        self._pieces: list[bytes] = []
        self._offset = 0  # in the first piece

    def add(self, pieces: list[bytes]) -> None:
        self._pieces += pieces
        self.size_bytes += sum(map(len, pieces))
        if self.account is not None:
            self.account.add(sum(len(piece) for piece in pieces if len(piece) < SHARED_BYTES_MIN))
            for piece in pieces:
                if len(piece) >= SHARED_BYTES_MIN:
                    self.account.pool.hold_piece(self.account, piece)

    def take(self, room_bytes: int) -> bytes:
        data = bytearray()
        done_count = 0
        for piece in self._pieces:
            end = self._offset + room_bytes - len(data)
            data += piece[self._offset : end]
            if end < len(piece):
                self._offset = end
                break
            self._offset = 0
            done_count += 1
        self._release(done_count)
        self.size_bytes -= len(data)
        self.sent_bytes += len(data)
        return bytes(data)

    def clear(self) -> None:
        self._release(len(self._pieces))
        self.size_bytes = self._offset = 0

    def _release(self, count: int) -> None:
        pieces = self._pieces[:count]
        del self._pieces[:count]
        if self.account is not None:
            self.account.add(-sum(len(piece) for piece in pieces if len(piece) < SHARED_BYTES_MIN))
            for piece in pieces:
                if len(piece) >= SHARED_BYTES_MIN:
                    self.account.pool.drop_piece(piece)
