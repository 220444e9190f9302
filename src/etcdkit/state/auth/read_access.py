"""The access of one v3 stream that reads keys: whether its user may still read them.

The token shows once who the user is, and may expire later. From then on the access lasts while the user exists, has the
same password, and may read all ranges of the stream. The password does not matter to a user with a certificate.
"""

from collections.abc import Callable, Iterable

from etcdkit.base.errors import InvalidAuthToken, PermissionDenied, UserEmpty
from etcdkit.state.auth.grants import Grants
from etcdkit.state.auth.store import AuthStore
from etcdkit.state.request.auth_info import AuthInfo

# Returns key and range end of all that a stream reads now, as in a RangeRequest.
type ListRanges = Callable[[], Iterable[tuple[bytes, bytes]]]


class ReadAccess:
    """The stream checks each range itself before it adds it. `check` is for `open_streams`."""

    __slots__ = ("_auth", "_identify", "_has_token", "_list_ranges", "_username", "_stamp", "_grants")

    def __init__(
        self, auth: AuthStore, identify: Callable[[], AuthInfo | None], list_ranges: ListRanges, *, has_token: bool
    ) -> None:
        """`identify` returns the stream's user. It is called now, or when authentication is turned on."""
        self._auth = auth
        self._identify = identify
        self._has_token = has_token
        self._list_ranges = list_ranges
        self._username = b""
        self._stamp: str | None = None  # of the password with which the user has logged in
        self._grants: Grants | None = None  # those of the last check; a change of the user or its roles replaces them
        if auth.is_enabled:
            self._find_user()

    def _find_user(self) -> None:
        auth_info = self._identify()
        if auth_info is not None:
            self._username = auth_info.username
            self._stamp = self._auth.find_password_stamp(auth_info.username)

    def check(self) -> None:
        """Raise EtcdError if the access has ended."""
        auth = self._auth
        if not auth.is_enabled:
            return
        if not self._username:
            self._find_user()
        if not self._username:
            raise UserEmpty
        if self._has_token and auth.find_password_stamp(self._username) != self._stamp:
            raise InvalidAuthToken
        grants = auth.get_grants(self._username)
        if grants is self._grants or grants.is_root:
            return
        if not all(grants.allow_read(key, range_end) for key, range_end in self._list_ranges()):
            raise PermissionDenied
        self._grants = grants
