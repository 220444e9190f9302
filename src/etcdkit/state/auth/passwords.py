"""Each user's current password, as far as tokens need it: a token ends with the password that it was issued for.

If a token has a stamp, as our JWTs do, that decides: a restore uses auth revisions again, but no password hash.

For other tokens, the auth revision decides. The store does not record when a password was set, and must stay equal to
upstream's. So after a restart or a snapshot, a member knows only that a password is at least as old as that state, and
the users of upstream's older JWTs must log in again.
"""

import hashlib
from dataclasses import dataclass
from typing import Final

from etcdkit.state.auth.records import AuthRecords
from etcdkit.state.auth.tokens import Tokens
from etcdkit.state.request.auth_info import AuthInfo

# 64 bits: two passwords of a user never have the same stamp by chance.
STAMP_DIGITS: Final = 16


def make_stamp(password_hash: bytes) -> str:
    """Return a name for a stored hash. It does not help to guess the password, because the salt stays secret."""
    return hashlib.sha256(password_hash).hexdigest()[:STAMP_DIGITS]


@dataclass(frozen=True, slots=True)
class _Password:
    stamp: str
    since_revision: int  # it has not changed after this auth revision


class CurrentPasswords:
    """Invariant: has all users while authentication is on and tokens are in use."""

    def __init__(self, records: AuthRecords, tokens: Tokens) -> None:
        self._records = records
        self._tokens = tokens
        self._by_user: dict[bytes, _Password] = {}

    def reload(self, revision: int) -> None:
        """Read all users, and end the tokens of those that are gone or have another password."""
        stamps = {user.name: make_stamp(user.password) for user in self._records.users()}
        for name, known in list(self._by_user.items()):
            if stamps.get(name) != known.stamp:
                self.remove(name)
        for name, stamp in stamps.items():
            self._by_user.setdefault(name, _Password(stamp, revision))

    def add(self, name: bytes, revision: int) -> None:
        """The user's stored password counts from `revision` on."""
        self._by_user[name] = _Password(make_stamp(self._records.get_user(name).password), revision)

    def remove(self, name: bytes) -> None:
        self._by_user.pop(name, None)
        self._tokens.forget_user(name)

    def find_stamp(self, name: bytes) -> str | None:
        known = self._by_user.get(name)
        return None if known is None else known.stamp

    def is_current(self, token: bytes, auth_info: AuthInfo) -> bool:
        """Return whether a verified token is known to be issued for its user's current password."""
        known = self._by_user.get(auth_info.username)
        if known is None:
            return False
        stamp = self._tokens.find_stamp(token)
        return auth_info.revision >= known.since_revision if stamp is None else stamp == known.stamp
