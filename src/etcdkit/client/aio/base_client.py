"""The base of `AsyncClient`: its connections, its login and its lifetime. It sends requests and opens watches."""

from typing import Self

from google.protobuf.message import Message

from etcdkit.base.display.reprs import describe, without_passwords
from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.lifecycle import AsyncLifecycle
from etcdkit.client.aio.login import AsyncSharedLogin
from etcdkit.client.aio.runtime import AsyncConnections, current_caller
from etcdkit.client.core.failure import explain
from etcdkit.client.durations import CallTimeout, to_timeout
from etcdkit.client.options import Options
from etcdkit.client.queues.backlog import Backlogs
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.client.rpc.method import USE_DEFAULT, Method
from etcdkit.client.writes import is_write
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class AsyncBaseClient:
    """Connects with the first request, and again after a `close`."""

    def __init__(self, options: Options, login: AsyncSharedLogin | None = None) -> None:
        self.options = options
        self.space = options.space
        self._lifecycle = AsyncLifecycle()
        # async only
        self._connections = AsyncConnections(options)
        # end
        # sync: self._connections = Connections(options, self._lifecycle)
        self._login = self._connections.login = login or AsyncSharedLogin(self._connections, options.timeout)
        self._backlogs: Backlogs = {}

    def __repr__(self) -> str:
        endpoints = without_passwords(self.options.endpoints)
        return describe(
            self, endpoints=endpoints, user=self.options.user or None, namespace=self.space.namespace or None
        )

    async def __aenter__(self) -> Self:
        self._lifecycle.enter_block()
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        if self._lifecycle.leave_block():
            caller = current_caller()
            try:
                self._lifecycle.leaving.add(caller)  # not an argument: the `close` of a subclass takes none
                await self.close()
            finally:
                self._lifecycle.leaving.discard(caller)

    async def close(self) -> None:
        """End the calls, watches, mirrors and waits that have begun, and their connections. Later calls connect again.

        Leases, locks and registrations go on until their own blocks end.

        ```python
        await client.close()
        ```
        """
        if self._lifecycle.maybe_close():
            await self._connections.close()
            await self._login.close()
            await self._lifecycle.wait_settled()

    def open_watch(self, request: WatchCreateRequest) -> AsyncWatcher:
        """Return a watch like those of `client.rpc`, which ends when this client is closed.

        ```python
        from etcdkit.pb import rpc_pb2

        changes = client.open_watch(rpc_pb2.WatchCreateRequest(key=b"price"))
        changes.close()
        ```
        """
        return self._connections.watch(request)

    @property
    def rpc(self) -> AsyncRpcClient:
        """The thin client below: one method for each RPC, with the messages of `etcdkit.pb.rpc_pb2`, no namespace."""
        # async only
        return self._connections.current()
        # end
        # sync: return self._connections.current(is_exposed=True)

    async def call[Response: Message](
        self, target: Method[Response], request: Message, endpoint: str = "", *, timeout: CallTimeout = USE_DEFAULT
    ) -> Response:
        """Send a request of `client.rpc.method`, to one endpoint or to the next one in turn. Raise EtcdError.

        ```python
        from etcdkit.client.rpc import method
        from etcdkit.pb import rpc_pb2

        answer = await client.call(method.KV_RANGE, rpc_pb2.RangeRequest(key=b"price"))
        ```
        """
        try:
            client = self._connections.current((endpoint,) if endpoint else ())
            return await client.call(target, request, to_timeout(timeout))
        except EtcdError as error:
            raise explain(error, is_write=is_write(target)) from None
