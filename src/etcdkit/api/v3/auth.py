"""The Auth service: users, roles, permissions and login. Source: etcdserverpb.Auth.

Every request is a log entry, reads too, as in 3.5. Only AuthStatus is a linearizable read: backups ask for it, and must
work on a full disk.

Passwords are never logged: they are hashed or compared here, and removed from the request (CVE-2021-28235). The log
contains hashes, and of a login only the user's name and the token.

    Authenticate   wait until all committed entries are applied > compare > propose (name, random part of the token)
                   if users changed meanwhile: once more

Upstream: v3rpc/auth.go, EtcdServer.Authenticate.
"""

import base64
import logging
from collections.abc import Callable
from typing import Any

from google.protobuf.message import Message

from etcdkit.api.v3.dispatch import Dispatcher, auth_info_of, unary
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.interceptors.auth import check_valid
from etcdkit.base.errors import AuthFailed, AuthNotEnabled, Canceled, EtcdError
from etcdkit.base.log import log_info, log_warn
from etcdkit.pb import raft_internal_pb2, rpc_pb2
from etcdkit.server.requests.password_hashing import PasswordHasher
from etcdkit.server.requests.service import Service
from etcdkit.server.requests.token_age import read_for_tokens
from etcdkit.state.auth import AuthStore
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO
from etcdkit.transport.grpc.call import Call


class AuthApi:
    """Handlers of the Auth service."""

    def __init__(
        self,
        service: Service,
        dispatcher: Dispatcher,
        header: HeaderEncoder,
        auth: AuthStore,
        passwords: PasswordHasher,
        log: logging.Logger,
        may_have_upstream_peers: Callable[[], bool],
    ) -> None:
        self._service = service
        self._dispatcher = dispatcher
        self._header = header
        self._auth = auth
        self._passwords = passwords
        self._log = log
        self._may_have_upstream_peers = may_have_upstream_peers
        self.auth_enable = self._proposing(kinds.AUTH_ENABLE, rpc_pb2.AuthEnableRequest)
        self.auth_disable = self._proposing(kinds.AUTH_DISABLE, rpc_pb2.AuthDisableRequest)
        self.auth_status = unary(rpc_pb2.AuthStatusRequest.FromString, self._status)
        self.authenticate = unary(rpc_pb2.AuthenticateRequest.FromString, self._authenticate)
        self.user_add = unary(rpc_pb2.AuthUserAddRequest.FromString, self._user_add)
        self.user_get = self._proposing(kinds.AUTH_USER_GET, rpc_pb2.AuthUserGetRequest)
        self.user_list = self._proposing(kinds.AUTH_USER_LIST, rpc_pb2.AuthUserListRequest)
        self.user_delete = self._proposing(kinds.AUTH_USER_DELETE, rpc_pb2.AuthUserDeleteRequest)
        self.user_change_password = unary(rpc_pb2.AuthUserChangePasswordRequest.FromString, self._change_password)
        self.user_grant_role = self._proposing(kinds.AUTH_USER_GRANT_ROLE, rpc_pb2.AuthUserGrantRoleRequest)
        self.user_revoke_role = self._proposing(kinds.AUTH_USER_REVOKE_ROLE, rpc_pb2.AuthUserRevokeRoleRequest)
        self.role_add = self._proposing(kinds.AUTH_ROLE_ADD, rpc_pb2.AuthRoleAddRequest)
        self.role_get = self._proposing(kinds.AUTH_ROLE_GET, rpc_pb2.AuthRoleGetRequest)
        self.role_list = self._proposing(kinds.AUTH_ROLE_LIST, rpc_pb2.AuthRoleListRequest)
        self.role_delete = self._proposing(kinds.AUTH_ROLE_DELETE, rpc_pb2.AuthRoleDeleteRequest)
        self.role_grant_permission = unary(rpc_pb2.AuthRoleGrantPermissionRequest.FromString, self._grant_permission)
        self.role_revoke_permission = self._proposing(
            kinds.AUTH_ROLE_REVOKE_PERMISSION, rpc_pb2.AuthRoleRevokePermissionRequest
        )

    def _proposing(self, kind: int, request_type: type[Message]) -> Callable[[Call], None]:
        def propose(call: Call, request: Any) -> None:
            self._auth.check_proposal(request)
            self._dispatcher.propose(call, kind, request, request.SerializeToString())

        return unary(request_type.FromString, propose)

    def _status(self, call: Call, request: rpc_pb2.AuthStatusRequest) -> None:
        self._dispatcher.answer_later(call, self._read_status(call, request))

    async def _read_status(self, call: Call, request: rpc_pb2.AuthStatusRequest) -> bytes:
        await self._service.wait_linearizable()
        self._dispatcher.recheck(call)
        auth_info = auth_info_of(call) or NO_AUTH_INFO
        check_valid(auth_info)
        return self._header.encode(0) + self._auth.apply(kinds.AUTH_STATUS, request, auth_info)

    def _grant_permission(self, call: Call, request: rpc_pb2.AuthRoleGrantPermissionRequest) -> None:
        self._auth.check_proposal(request)
        self._dispatcher.answer_later(call, self._grant_if_effective(call, request))

    async def _grant_if_effective(self, call: Call, request: rpc_pb2.AuthRoleGrantPermissionRequest) -> bytes:
        """Refuse a grant that would report success, and leave a wider permission in place."""
        await self._service.wait_linearizable()
        if self._auth.is_admin(auth_info_of(call) or NO_AUTH_INFO):  # others must not learn what the role has
            self._auth.check_grant(request, is_order_known=not self._may_have_upstream_peers())
        answer = await self._dispatcher.propose_and_wait(call, kinds.AUTH_ROLE_GRANT_PERMISSION, request)
        self._auth.check_grant(request, is_order_known=True)  # another grant may have come in between
        return self._header.complete(answer)

    # -- requests with passwords

    def _user_add(self, call: Call, request: rpc_pb2.AuthUserAddRequest) -> None:
        self._auth.check_proposal(request)
        password, request.password = request.password, b""
        if request.options.no_password:
            self._dispatcher.propose(call, kinds.AUTH_USER_ADD, request, request.SerializeToString())
        else:
            work = self._propose_hashed(call, kinds.AUTH_USER_ADD, request, password)
            self._dispatcher.answer_later(call, work)

    def _change_password(self, call: Call, request: rpc_pb2.AuthUserChangePasswordRequest) -> None:
        """Without a password, store the hash of the request. If that is empty too, password login is disabled."""
        self._auth.check_proposal(request)
        password, request.password = request.password, b""
        if not password:
            self._dispatcher.propose(call, kinds.AUTH_USER_CHANGE_PASSWORD, request, request.SerializeToString())
        else:
            work = self._propose_hashed(call, kinds.AUTH_USER_CHANGE_PASSWORD, request, password)
            self._dispatcher.answer_later(call, work)

    async def _propose_hashed(self, call: Call, kind: int, request: Any, password: bytes) -> bytes:
        request.hashedPassword = base64.b64encode(await self._passwords.hash(password, call))
        answer = await self._dispatcher.propose_and_wait(call, kind, request)
        return self._header.complete(answer)

    # -- login

    def _authenticate(self, call: Call, request: rpc_pb2.AuthenticateRequest) -> None:
        password, request.password = request.password, b""
        self._dispatcher.answer_later(call, self._log_in(call, request.name, password))

    async def _log_in(self, call: Call, name: bytes, password: bytes) -> bytes:
        await read_for_tokens(self._auth, self._service.wait_linearizable)
        while True:
            revision = self._auth.revision
            await self._check_password(call, name, password)
            request = raft_internal_pb2.InternalAuthenticateRequest(
                name=name, simple_token=self._auth.tokens.make_prefix()
            )
            answer = await self._dispatcher.propose_and_wait(call, kinds.AUTHENTICATE, request)
            if revision == self._auth.revision:
                return self._header.complete(answer)
            log_info(self._log, "revision when password checked became stale; retrying")

    async def _check_password(self, call: Call, name: bytes, password: bytes) -> None:
        try:
            if not await self._passwords.matches(password, self._auth.password_hash(name), call):
                log_info(self._log, "invalid password", user_name=name.decode(errors="replace"))
                raise AuthFailed
        except AuthNotEnabled, Canceled:
            raise
        except EtcdError as error:
            user = name.decode(errors="replace")
            log_warn(self._log, "invalid authentication was requested", user=user, error=error.text)
            raise
