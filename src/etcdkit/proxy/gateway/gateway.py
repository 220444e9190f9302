"""The gateway: accepts connections, and forwards each one to a member that can be reached.

A member that cannot be reached gets no further connections until a retry, every `retry_seconds`, succeeds. A client is
disconnected if no member accepts its connection. Upstream: server/proxy/tcpproxy/userspace.go.
"""

import asyncio
import logging
from typing import Final

from etcdkit.base.log import Duration, log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.proxy.dialing import CertificateCheck, DialFailed, dial, probe
from etcdkit.proxy.gateway.remotes import GatewayEndpoint, Remotes
from etcdkit.proxy.gateway.tunnel import TunnelEnd

# etcd waits for the system's timeout, some two minutes: a member on a vanished machine would delay every client.
DIAL_SECONDS_MAX: Final = 5.0


class TcpGateway:
    """Forwards connections; `accept` is the listener's protocol factory. `check` is for remotes with a name."""

    def __init__(
        self, remotes: Remotes, *, retry_seconds: float, check: CertificateCheck | None, log: logging.Logger
    ) -> None:
        self._remotes = remotes
        self._retry_seconds = retry_seconds
        self._check = check
        self._log = log
        self._tasks = TaskOwner(self._on_failure)

    def accept(self) -> TunnelEnd:
        return TunnelEnd(self._on_connected)

    async def keep_retrying(self) -> None:
        """Try the inactive members again, for ever."""
        while True:
            await asyncio.sleep(self._retry_seconds)
            async with asyncio.TaskGroup() as group:
                for remote in self._remotes.inactive:
                    group.create_task(self._retry(remote))

    async def close(self) -> None:
        """Cancel connections that are being opened."""
        await self._tasks.close()

    def _on_connected(self, client: TunnelEnd) -> None:
        task = self._tasks.start(self._connect(client))
        client.on_lost = task.cancel

    async def _connect(self, client: TunnelEnd) -> None:
        while (remote := self._remotes.pick()) is not None:
            try:
                await self._verify(remote)
                member = await dial(remote.target, TunnelEnd, seconds_max=DIAL_SECONDS_MAX)
            except DialFailed as error:
                remote.is_active = False
                text = "deactivated endpoint"
                log_warn(self._log, text, address=remote.target.address, interval=self._interval, error=str(error))
                continue
            client.join(member)
            return
        client.close()

    async def _verify(self, remote: GatewayEndpoint) -> None:
        if self._check is not None and remote.server_name:
            await self._check.check(remote.target, remote.server_name, seconds_max=DIAL_SECONDS_MAX)

    async def _retry(self, remote: GatewayEndpoint) -> None:
        try:
            await self._verify(remote)
            await probe(remote.target, seconds_max=DIAL_SECONDS_MAX)
        except DialFailed as error:
            text = "failed to activate endpoint (stay inactive for another interval)"
            log_warn(self._log, text, address=remote.target.address, interval=self._interval, error=str(error))
            return
        remote.is_active = True
        log_info(self._log, "activated", address=remote.target.address)

    @property
    def _interval(self) -> Duration:
        return Duration(self._retry_seconds)

    def _on_failure(self, error: BaseException) -> None:
        log_warn(self._log, "a connection could not be forwarded", error=repr(error))
