"""Simple tokens: a client sends sixteen random letters and a log index instead of its password.

    made by     the proposer: letters that cannot be guessed; the index is the one before the entry that creates it
    kept by     every member, in memory: a restart invalidates them
    valid for   300 s (--auth-token-ttl) since they were last used, or since the login

A member that catches up applies old logins. Their time counts from when it was last up to date (`token_age`).

The index tells a member that has not applied that entry yet that the token may still be valid. It is not secret, and is
not compared here. Go's members compare it, and up to 3.5.2 they expect the index of the entry itself.

Upstream: server/auth/simple_token.go.
"""

import math
import string
from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.base.errors import AuthFailed
from etcdkit.state.request.auth_info import AuthInfo

LETTERS: Final = string.ascii_letters
PREFIX_LETTERS: Final = 16
TTL_SECONDS_DEFAULT: Final = 300.0
# A u64 has no more digits.
INDEX_DIGITS_MAX: Final = 20
# How often a member makes sure that it is up to date; with a short TTL, ten times in each.
NEWS_SECONDS_MAX: Final = 1.0


class Tokens(Protocol):
    """Creates and checks all tokens of one kind."""

    def make_prefix(self) -> bytes:
        """Return what the proposer adds to an Authenticate request. Raise AuthFailed if there are no tokens."""

    def assign(self, username: bytes, revision: int, prefix: bytes, index: int, stamp: str = "") -> bytes:
        """Return a new token. `stamp` names the password (see `passwords`). Raise EtcdError."""

    def find(self, token: bytes, revision: int) -> AuthInfo | None:
        """Return the user of a token; None for an unknown token, or one that is not applied here yet."""

    def carry_over(self, auth_info: AuthInfo, revision: int) -> AuthInfo:
        """Return what an earlier result of `find` is at a later auth revision."""

    def find_stamp(self, token: bytes) -> str | None:
        """Return the stamp in a valid token, if it has one."""

    def pending_index(self, token: bytes) -> int:
        """Return the index that must be applied before an unknown token is invalid; 0: none."""

    def forget_user(self, username: bytes) -> None:
        """Invalidate the tokens of a user."""

    def clear(self) -> None:
        """Invalidate all tokens."""

    def note_applied_until(self, moment: float) -> None:
        """This member has applied all that was committed before `moment`, a time of the event loop."""


class NoTokens:
    """--auth-token= without a kind: no client can log in."""

    def make_prefix(self) -> bytes:
        raise AuthFailed

    def assign(self, username: bytes, revision: int, prefix: bytes, index: int, stamp: str = "") -> bytes:
        raise AuthFailed

    def find(self, token: bytes, revision: int) -> AuthInfo | None:
        return None

    def carry_over(self, auth_info: AuthInfo, revision: int) -> AuthInfo:
        return auth_info

    def find_stamp(self, token: bytes) -> str | None:
        return None

    def pending_index(self, token: bytes) -> int:
        return 0

    def forget_user(self, username: bytes) -> None:
        """There are none."""

    def clear(self) -> None:
        """There are none."""

    def note_applied_until(self, moment: float) -> None:
        """There are none."""


class _Simple:
    __slots__ = ("auth_info", "expires_at")

    def __init__(self, auth_info: AuthInfo, expires_at: float) -> None:
        self.auth_info = auth_info
        self.expires_at = expires_at


class SimpleTokens:
    """The simple tokens of this member, in memory only."""

    def __init__(
        self,
        *,
        clock: Callable[[], float],
        choose: Callable[[str], str],
        ttl_seconds: float = TTL_SECONDS_DEFAULT,
    ) -> None:
        """`choose` returns one letter of a text; the choice must not be predictable."""
        self._clock = clock
        self._choose = choose
        self._ttl_seconds = ttl_seconds if ttl_seconds > 0 else TTL_SECONDS_DEFAULT
        self._by_prefix: dict[bytes, _Simple] = {}
        self._sweep_at = 0.0
        self._news_seconds = min(NEWS_SECONDS_MAX, self._ttl_seconds / 10)
        self.up_to_date_at = math.inf  # no login that is applied from now on is older

    def __len__(self) -> int:
        return len(self._by_prefix)

    @property
    def needs_news(self) -> bool:
        """Whether it is time for the next `note_applied_until`."""
        return self._clock() >= self.up_to_date_at + self._news_seconds

    def note_applied_until(self, moment: float) -> None:
        self.up_to_date_at = max(self.up_to_date_at, moment)

    def make_prefix(self) -> bytes:
        return "".join(self._choose(LETTERS) for _ in range(PREFIX_LETTERS)).encode()

    def assign(self, username: bytes, revision: int, prefix: bytes, index: int, stamp: str = "") -> bytes:
        now = self._clock()
        if now >= self._sweep_at:
            self._sweep(now)
        # With the allowance for two reads, a healthy member gives each token its whole time.
        expires_at = min(now, self.up_to_date_at + 2 * self._news_seconds) + self._ttl_seconds
        if expires_at > now:
            self._by_prefix[prefix] = _Simple(AuthInfo(username, revision), expires_at)
        return b"%s.%d" % (prefix, index - 1)

    def _sweep(self, now: float) -> None:
        """Remove expired tokens, once per TTL, so that they do not accumulate."""
        self._sweep_at = now + self._ttl_seconds
        self._by_prefix = {prefix: kept for prefix, kept in self._by_prefix.items() if kept.expires_at > now}

    def find(self, token: bytes, revision: int) -> AuthInfo | None:
        prefix, dot, index = token.partition(b".")
        found = self._by_prefix.get(prefix)
        if found is None or not dot or not index.isdigit():
            return None
        now = self._clock()
        if now >= found.expires_at:
            del self._by_prefix[prefix]
            return None
        found.expires_at = now + self._ttl_seconds
        auth_info = found.auth_info
        if auth_info.revision != revision:
            auth_info = found.auth_info = self.carry_over(auth_info, revision)
        return auth_info

    def carry_over(self, auth_info: AuthInfo, revision: int) -> AuthInfo:
        return AuthInfo(auth_info.username, revision)

    def find_stamp(self, token: bytes) -> str | None:
        return None

    def pending_index(self, token: bytes) -> int:
        prefix, _, index = token.partition(b".")
        if prefix in self._by_prefix or not index.isdigit() or len(index) > INDEX_DIGITS_MAX:
            return 0
        return int(index) + 1

    def forget_user(self, username: bytes) -> None:
        kept = self._by_prefix
        self._by_prefix = {prefix: known for prefix, known in kept.items() if known.auth_info.username != username}

    def clear(self) -> None:
        self._by_prefix.clear()
