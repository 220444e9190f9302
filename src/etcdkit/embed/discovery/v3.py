"""Discovery by endpoints: the token is a prefix in the v3 keys of another etcd, as in 3.6.

    /_etcd/registry/<token>/_config/size        the number of members of the cluster
    /_etcd/registry/<token>/members/<hex id>    one member: name=peer URL,...

A registration may be written again: a member that was interrupted while it waited returns to its place.

Upstream: server/etcdserver/api/v3discovery.
"""

import logging
import ssl
from dataclasses import replace
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.endpoint import TLS_ALWAYS, Endpoint
from etcdkit.client.rpc.request import watch_request
from etcdkit.embed.discovery.attempts import BAD_SIZE, FULL, NO_SIZE, SIZE_MAX, Backoff, Refused
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.transport.tls import Credentials, TlsFilesError, TlsSettings

PREFIX: Final = "/_etcd/registry"

# Registrations by key, in their order.
type Registrations = dict[str, str]


async def discover_v3(
    config: Config, member_id: int, registration: str, log: logging.Logger, *, backoff_unit_seconds: float = 1.0
) -> tuple[list[str], int]:
    """Register, wait for the others, return all registrations and the cluster's size. Raise Refused."""
    user, password = _read_user(config)
    url = ",".join(config.discovery_endpoints)

    def report(attempt: int, error: EtcdError) -> None:
        """Log why an attempt failed, for example why the service is unreachable: the final error does not tell."""
        if attempt == 0:  # later attempts mostly fail for the same reason
            log_warn(log, "retrying of unary invoker failed", target=url, attempt=attempt, error=str(error))

    client = AsyncRpcClient(
        config.discovery_endpoints,
        dial_timeout=config.discovery_dial_timeout_seconds,
        command_timeout=config.discovery_request_timeout_seconds,
        ssl_context=_ssl_context(config, log),
        user=user.encode(),
        password=password.encode(),
        report=report,
    )
    async with client:
        backoff = Backoff(log, url=url, unit_seconds=backoff_unit_seconds)
        discovery = V3Discovery(client, config.discovery_token, member_id, log, backoff)
        return await discovery.join(registration)


def _read_user(config: Config) -> tuple[str, str]:
    """Return user name and password; both may be in --discovery-user, as `name:password`."""
    if config.discovery_password:
        return config.discovery_user, config.discovery_password
    user, _, password = config.discovery_user.partition(":")
    return user, password


def _ssl_context(config: Config, log: logging.Logger) -> ssl.SSLContext | None:
    """Return the TLS context for endpoints with https, and for those without a scheme; None: without TLS.

    As in 3.6, a certificate or CA file alone enables TLS, even with --discovery-insecure-transport. Raise StartError.
    """
    settings = TlsSettings(
        cert_file=config.discovery_cert, key_file=config.discovery_key, trusted_ca_file=config.discovery_cacert
    )
    has_https = any(Endpoint(text).tls == TLS_ALWAYS for text in config.discovery_endpoints)
    if settings == TlsSettings() and config.discovery_insecure_transport and not has_https:
        return None
    settings = replace(settings, is_self_signed=config.discovery_insecure_skip_tls_verify)
    try:
        return Credentials(settings, log).grpc_context()
    except TlsFilesError as error:
        raise StartError(str(error)) from None


class V3Discovery:
    """The discovery of one member with one token."""

    def __init__(
        self, client: AsyncRpcClient, token: str, member_id: int, log: logging.Logger, backoff: Backoff
    ) -> None:
        self._client = client
        self._size_key = f"{PREFIX}/{token}/_config/size"
        self._members_prefix = f"{PREFIX}/{token}/members/"
        self._own_key = self._members_prefix + format_id(member_id)
        self._log = log
        self._backoff = backoff

    async def join(self, registration: str) -> tuple[list[str], int]:
        # First check whether the cluster is already complete: then do not register.
        await self._look()
        await self._register(registration)
        members, size, revision = await self._look()
        if len(members) < size:
            await self._wait_members(members, size, revision)
        return list(members.values())[:size], size

    async def _look(self) -> tuple[Registrations, int, int]:
        """Return the registered members, the cluster's size, and the revision of this state."""
        while True:
            try:
                size = await self._get_size()
                members, revision = await self._get_members()
                break
            except EtcdError as error:
                text = "failed to get cluster members from discovery service"
                log_warn(self._log, text, members_key_prefix=self._members_prefix, error=str(error))
            await self._backoff.wait("cluster status check")
        if self._own_key not in list(members)[:size] and len(members) >= size:
            raise Refused(FULL)
        return members, size, revision

    async def _get_size(self) -> int:
        answer = await self._client.kv.get(self._size_key.encode())
        if not answer.kvs:
            raise Refused(NO_SIZE)
        text = answer.kvs[0].value.decode("utf-8", "replace")
        if not (text.isascii() and text.isdigit()) or not 0 < int(text) <= SIZE_MAX:
            raise Refused(BAD_SIZE)
        return int(text)

    async def _get_members(self) -> tuple[Registrations, int]:
        answer = await self._client.kv.get(self._members_prefix.encode(), prefix=True)
        members: Registrations = {}
        for pair in sorted(answer.kvs, key=lambda pair: pair.create_revision):
            self._add(members, pair.key, pair.value)
        return members, answer.header.revision

    def _add(self, members: Registrations, raw_key: bytes, raw_value: bytes) -> None:
        key, value = raw_key.decode("utf-8", "replace").strip(), raw_value.decode("utf-8", "replace").strip()
        if "=" not in value:
            text = "invalid peer info returned from discovery service"
            log_warn(self._log, text, member_key=key, member_info=value)
        elif key in members:
            log_warn(self._log, "found duplicate peer from discovery service", member_key=key, member_info=value)
        else:
            members[key] = value
            log_info(self._log, "found peer from discovery service", member_key=key, member_info=value)

    async def _register(self, registration: str) -> None:
        while True:
            try:
                await self._client.kv.put(self._own_key.encode(), registration.encode())
                break
            except EtcdError as error:
                text = "failed to register members itself to the discovery service"
                log_warn(self._log, text, member_key=self._own_key, error=str(error))
            await self._backoff.wait("register member itself")
        text = "register member itself successfully"
        log_info(self._log, text, member_key=self._own_key, member_info=registration)

    async def _wait_members(self, members: Registrations, size: int, revision: int) -> None:
        """Add the members that register after `revision`, until the cluster is complete."""
        text = "waiting for peers from discovery service"
        log_info(self._log, text, cluster_size=size, found_peers=len(members))
        watcher = self._client.watch(
            watch_request(self._members_prefix.encode(), prefix=True, start_revision=revision + 1)
        )
        try:
            while len(members) < size:
                answer = await watcher.read()
                if answer is None:
                    raise Refused("discovery: the watch for members was canceled")
                for event in answer.events:
                    self._add(members, event.kv.key, event.kv.value)
        finally:
            watcher.close()
        text = "found all needed peers from discovery service"
        log_info(self._log, text, cluster_size=size, found_peers=len(members))
