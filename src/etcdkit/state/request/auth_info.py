"""The authenticated user of a request, and the auth revision of the check. Upstream: AuthInfo.

It is stored in the header of an entry, so that each member can tell whether permissions have changed since then.
"""

from typing import Final


class AuthInfo:
    """Auth info, never changed. `is_valid` is False if the token is invalid; then every check refuses the request."""

    __slots__ = ("username", "revision", "is_valid", "encoded")

    def __init__(self, username: bytes, revision: int, *, is_valid: bool = True) -> None:
        self.username = username
        self.revision = revision
        self.is_valid = is_valid
        self.encoded: bytes | None = None  # its bytes in an entry's header, cached by the encoder

    def __repr__(self) -> str:
        return f"AuthInfo({self.username!r}, {self.revision}, is_valid={self.is_valid})"


# No token, or the request came before authentication was on.
NO_AUTH_INFO: Final = AuthInfo(b"", 0)
# The token is invalid.
INVALID_TOKEN: Final = AuthInfo(b"", 0, is_valid=False)
