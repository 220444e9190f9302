"""The registry of the gRPC proxies: each one registers below --resolver-prefix, and MemberList returns them as members.

    <prefix>/<address>    {"Op":0,"Addr":"<address>","Metadata":"{\\"name\\":\\"<host>\\"}"}

The key has a lease, so that it is deleted when the proxy stops. Clients of etcd's naming resolver read the same keys.
Upstream: server/proxy/grpcproxy/register.go, cluster.go; client/v3/naming/endpoints.
"""

import asyncio
import json
import logging
import socket
from typing import Final

from etcdkit.base.errors import EtcdError, LeaseNotFound
from etcdkit.base.log import log_info, log_warn
from etcdkit.client.core.attempts import KEEP_ALIVES_PER_TTL
from etcdkit.client.rpc.method import KV_RANGE
from etcdkit.client.rpc.request import prefix_end, range_request
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.members import MemberChannels, metadata_of
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.own_client import OwnClient
from etcdkit.transport.grpc.call import Call

# As etcd's proxy: one attempt a second.
REGISTER_SECONDS: Final = 1.0


class Registry:
    """The registered proxies. Without a prefix it contains only this one."""

    def __init__(self, prefix: str, address: str, members: MemberChannels, namespace: Namespace) -> None:
        self._folder = f"{prefix}/".encode() if prefix else b""
        self._address = address
        self._members = members
        self._namespace = namespace

    async def keep_registered(self, client: OwnClient, ttl_seconds: int, log: logging.Logger) -> None:
        """Register, and again each time the lease is lost. Never returns."""
        key = self._namespace.prefix + self._folder + self._address.encode()
        metadata = json.dumps({"name": socket.gethostname()}, separators=(",", ":"))
        record = {"Op": 0, "Addr": self._address, "Metadata": metadata}
        value = json.dumps(record, separators=(",", ":")).encode()
        while True:
            try:
                lease = await client.current.lease.grant(ttl_seconds)
                await client.current.kv.put(key, value, lease=lease.ID)
                log_info(log, "registered session with lease", addr=self._address, lease_ttl=ttl_seconds)
                await _keep_alive(client, lease, log)
                log_warn(log, "session expired; possible network partition or server restart")
            except EtcdError as error:
                log_warn(log, "failed to create a session", error=error.text)
            await asyncio.sleep(REGISTER_SECONDS)

    async def member_list(self, call: Call) -> bytes:
        """Answer MemberList; for `Forwarding.answering`."""
        found = await self._find(call) if self._folder else []
        own = rpc.Member(name=socket.gethostname(), clientURLs=[self._address])
        return rpc.MemberListResponse(members=found or [own]).SerializeToString()

    async def _find(self, call: Call) -> list[rpc.Member]:
        request = range_request(self._folder, range_end=prefix_end(self._folder), serializable=True)
        self._namespace.add_to_range(request)
        answer = await self._members.unary(
            KV_RANGE.path, request.SerializeToString(), metadata_of(call), deadline=call.deadline, is_repeatable=True
        )
        records = [json.loads(pair.value) for pair in rpc.RangeResponse.FromString(answer).kvs]
        return [
            rpc.Member(name=json.loads(record["Metadata"])["name"], clientURLs=[record["Addr"]]) for record in records
        ]


async def _keep_alive(client: OwnClient, lease: rpc.LeaseGrantResponse, log: logging.Logger) -> None:
    """Renew the lease until it is gone. Each renewal is a call of its own, so it goes to the current members."""
    interval_seconds = lease.TTL / KEEP_ALIVES_PER_TTL
    while True:
        try:
            await client.current.lease.keep_alive_once(lease.ID, timeout=lease.TTL - interval_seconds)
        except LeaseNotFound:
            return
        except EtcdError as error:
            log_warn(log, "failed to renew the session", error=error.reason or error.text)
            await asyncio.sleep(min(interval_seconds, REGISTER_SECONDS))
        else:
            await asyncio.sleep(interval_seconds)
