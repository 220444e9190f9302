"""Permission checks for streams: each watch, renewal and range is checked when it is requested.

A running watch continues if permissions change later, as in etcd; a range that is still being sent is stopped.

Upstream: serverWatchStream.isWatchPermitted, EtcdServer.checkLeaseRenew, EtcdServer.doSerialize.
"""

from __future__ import annotations

from typing import Final

from etcdkit.api.v3.interceptors.auth import check_valid
from etcdkit.api.v3.interceptors.authentication import Authenticator
from etcdkit.base.errors import CODE_NAMES, AuthOldRevision, EtcdError, UserEmpty
from etcdkit.state.auth.checks import Permissions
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

    # -- streamed ranges

    def is_pending(self, call: Call) -> bool:
        """Return whether another member may just have issued the call's token."""
        return self._permissions.auth.is_enabled and self._authenticator.pending_index(call) > 0

    def check_range(self, call: Call, key: bytes, range_end: bytes) -> int:
        """Raise EtcdError unless the user may read. Return the auth revision, 0 while authentication is off."""
        auth = self._permissions.auth
        if not auth.is_enabled:
            return 0
        auth_info = self._authenticator.identify(call)
        check_valid(auth_info)
        auth.check_read(auth_info, key, range_end)
        return auth_info.revision

    def check_unchanged(self, revision: int) -> None:
        """Raise AuthOldRevision if permissions may have changed since `revision`."""
        if revision and revision != self._permissions.auth.revision:
            raise AuthOldRevision
