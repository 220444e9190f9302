"""Permission checks for streams: each watch, renewal and range is checked when it is requested.

A stream that goes on reading keys is also guarded: it ends if its access is withdrawn (`state.auth.open_streams`).

Upstream: serverWatchStream.isWatchPermitted, EtcdServer.checkLeaseRenew, EtcdServer.doSerialize.
"""

from functools import partial
from typing import Final

from etcdkit.api.v3.interceptors.auth import check_valid
from etcdkit.api.v3.interceptors.authentication import Authenticator, token_of
from etcdkit.base.errors import CODE_NAMES, EtcdError, UserEmpty
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.auth.open_streams import End
from etcdkit.state.auth.read_access import ListRanges, ReadAccess
from etcdkit.transport.grpc.call import Call

REASON: Final = "rpc error: code = {code} desc = {text}"


def show_reason(error: EtcdError) -> str:
    """Return the text with which a watch is refused."""
    return REASON.format(code=CODE_NAMES[error.code], text=error.text)


class StreamPermission:
    """The checks. A watch is checked like a range, with the end that the client sent (CVE-2026-73499)."""

    def __init__(self, authenticator: Authenticator, permissions: Permissions) -> None:
        self._authenticator = authenticator
        self._permissions = permissions

    def check_renew(self, call: Call, lease_id: int) -> None:
        """Raise EtcdError unless the user may write all keys of the lease."""
        if not self._permissions.auth.is_enabled:
            return
        auth_info = self._authenticator.identify(call)
        check_valid(auth_info)
        if not auth_info.revision:
            raise UserEmpty
        self._permissions.check_lease_use(lease_id, auth_info)

    # -- watches and streamed ranges

    def is_pending(self, call: Call) -> bool:
        """Return whether another member may just have issued the call's token."""
        return self._permissions.auth.is_enabled and self._authenticator.pending_index(call) > 0

    def check_range(self, call: Call, key: bytes, range_end: bytes) -> None:
        """Raise EtcdError unless the user may read."""
        auth = self._permissions.auth
        if not auth.is_enabled:
            return
        auth_info = self._authenticator.identify(call)
        check_valid(auth_info)
        auth.check_read(auth_info, key, range_end)

    def guard(self, call: Call, list_ranges: ListRanges, end: End) -> int:
        """Call `end` when the user may no longer read the ranges, which are checked. Return the id for `release`."""
        auth, identify = self._permissions.auth, partial(self._authenticator.find, call)
        access = ReadAccess(auth, identify, list_ranges, has_token=token_of(call) is not None)
        return auth.open_streams.add(access.check, end)

    def release(self, guard_id: int) -> None:
        self._permissions.auth.open_streams.remove(guard_id)
