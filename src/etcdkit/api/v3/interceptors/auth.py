"""Authentication interceptor: while authentication is on, it finds the user of each call and checks some methods.

`pb.rpc_table` has the permission of each method. Those for keys, users and roles are checked later. So a call with an
invalid token reaches its handler, which reports other errors first, as etcd does.

A token that this member does not know may just have been issued by another member: the call waits until all entries
that are committed by then are applied here, and streams are not read before that. etcd waits for the entry that the
token names, and for an invented index it waits for ever.

As in 3.5.33 (CVE-2026-33413); 3.5.1 checks less. Upstream: v3rpc.authMaintenanceServer, EtcdServer.requireAuthInfo.
"""

from collections.abc import Callable
from typing import Any, Final, Protocol

from google.protobuf.message import DecodeError

from etcdkit.api.v3.interceptors.authentication import Authenticator
from etcdkit.api.v3.interceptors.deferred_stream import DeferredStream
from etcdkit.base.errors import EtcdError, InvalidAuthToken, PermissionDenied, UserEmpty, UserNotFound
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_table import BY_STATE, INNER, LOG_IN, OPEN, ROOT, ROOT_TO_WRITE, ROOT_UNTRANSLATED, RPC_BY_PATH
from etcdkit.server.consensus.raft_status import RaftStatus
from etcdkit.state.auth import AuthStore
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.transport.grpc.call import Call

UNTRANSLATED: Final[frozendict[type[EtcdError], str]] = frozendict({
    UserEmpty: "auth: user name is empty",
    UserNotFound: "auth: user not found",
    PermissionDenied: "auth: permission denied",
    InvalidAuthToken: "auth: invalid auth token",
})  # fmt: skip

type Handler = Callable[[Call], Any]


class CommittedEntries(Protocol):
    """The part of the service that waits for committed entries."""

    async def wait_linearizable(self) -> object: ...


class AuthInterceptor:
    """Wraps the handlers of the methods."""

    def __init__(
        self,
        auth: AuthStore,
        authenticator: Authenticator,
        *,
        progress: RaftStatus,
        reader: CommittedEntries,
        tasks: TaskOwner,
        translates_errors: bool = False,
    ) -> None:
        self._auth = auth
        self._authenticator = authenticator
        self._progress = progress
        self._reader = reader
        self._tasks = tasks
        self._translates_errors = translates_errors

    @property
    def is_needed(self) -> bool:
        """Whether the interceptor is needed: authentication is on."""
        return self._auth.is_enabled

    def guard_unary(self, path: bytes, handler: Handler) -> Handler:
        rule = RPC_BY_PATH[path].permission
        if rule in (OPEN, INNER):
            return handler
        if rule == ROOT_TO_WRITE:
            return lambda call: self._handle(_alarm_rule(call), handler, call)
        return lambda call: self._handle(rule, handler, call)

    def guard_stream(self, path: bytes, handler: Handler) -> Handler:
        """Wrap a stream's handler. Watch and LeaseKeepAlive check each request themselves, once the token is known."""
        rule = RPC_BY_PATH[path].permission
        if rule in (OPEN, INNER):
            return handler
        return lambda call: self._open_stream(rule, handler, call)

    def recheck(self, call: Call) -> None:
        """Raise EtcdError if a call has lost its permission. It may have arrived while authentication was off."""
        if not self._auth.is_enabled:
            return
        rule = RPC_BY_PATH[call.path].permission
        if rule in (OPEN, INNER):
            return
        user = call.user
        if not isinstance(user, AuthInfo):
            auth_info = self._authenticator.identify(call)
        elif not user.is_valid:
            return  # the service refuses it, after other errors
        elif user.revision == self._auth.revision:
            auth_info = user  # nothing has changed
        else:
            auth_info = self._authenticator.identify_again(call, user)
        if rule == BY_STATE:
            check_valid(auth_info)
        else:
            self._check(_alarm_rule(call) if rule == ROOT_TO_WRITE else rule, auth_info)
        call.user = auth_info

    def _is_ahead(self, call: Call) -> bool:
        """Return whether the call's token names an entry that is not applied here yet."""
        return self._authenticator.pending_index(call) > self._progress.applied_index

    def _handle(self, rule: int, handler: Handler, call: Call) -> None:
        auth_info = self._authenticator.find(call)
        if auth_info is not None:
            self._handle_now(rule, handler, call, auth_info)
        elif self._is_ahead(call):
            self._tasks.start_request(
                self._handle_later(rule, handler, call), lambda error: call.fail(error.code, error.text)
            )
        else:
            self._handle_now(rule, handler, call, self._authenticator.refuse_token(call))

    async def _handle_later(self, rule: int, handler: Handler, call: Call) -> None:
        await self._reader.wait_linearizable()
        self._handle_now(rule, handler, call, self._authenticator.identify(call))

    def _handle_now(self, rule: int, handler: Handler, call: Call, auth_info: AuthInfo) -> None:
        call.user = auth_info
        if rule != BY_STATE:
            try:
                self._check(rule, auth_info)
            except EtcdError as error:
                call.fail(error.code, error.text)
                return
        handler(call)

    def _open_stream(self, rule: int, handler: Handler, call: Call) -> Any:
        if not self._is_ahead(call):
            return self._open_stream_now(rule, handler, call)
        stream = DeferredStream(call, lambda call: self._open_stream_now(rule, handler, call))
        self._tasks.start_request(self._open_stream_later(stream), stream.fail)
        return stream

    async def _open_stream_later(self, stream: DeferredStream) -> None:
        await self._reader.wait_linearizable()
        stream.open()

    def _open_stream_now(self, rule: int, handler: Handler, call: Call) -> Any:
        if rule != BY_STATE:
            self._check(rule, self._authenticator.identify(call))
        return handler(call)

    def _check(self, rule: int, auth_info: AuthInfo) -> None:
        if not self._auth.is_enabled:
            return
        try:
            check_valid(auth_info)
            if rule != LOG_IN:
                self._auth.check_admin(auth_info)
            elif not auth_info.revision:
                raise UserEmpty
        except EtcdError as error:
            if rule == ROOT_UNTRANSLATED and not self._translates_errors and type(error) in UNTRANSLATED:
                raise EtcdError(UNTRANSLATED[type(error)]) from None
            raise


def check_valid(auth_info: AuthInfo) -> None:
    """Raise InvalidAuthToken if the call's token is not valid."""
    if not auth_info.is_valid:
        raise InvalidAuthToken


def _alarm_rule(call: Call) -> int:
    try:
        action = rpc_pb2.AlarmRequest.FromString(call.message).action
    except DecodeError:
        return LOG_IN  # an invalid request: its handler reports the error
    return LOG_IN if action == rpc_pb2.AlarmRequest.GET else ROOT
