"""The requests of --auto-join to the client ports of other members, with TLS and a user. Go's etcd serves them, too."""

import logging
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final

from etcdkit.base.errors import AuthError, AuthFailed, EtcdError, UserEmpty, UserNotFound
from etcdkit.base.go.urls import parse_url
from etcdkit.base.password_file import read_password
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.embed.settings.config import Config
from etcdkit.pb import rpc_pb2
from etcdkit.server.bootstrap.join_cluster import RemoteCluster
from etcdkit.state.members import Member
from etcdkit.transport.tls import Credentials, TlsFilesError, TlsSettings

# For a login and a read. A member that is down costs this time before the next one is asked.
LIST_SECONDS_MAX: Final = 4.0
NO_PASSWORD_TEXT: Final = "this member has TLS settings, so it sends no password to an http URL; advertise an https URL"


class GrpcClusterClient:
    """Implements `steps.ClusterClient`. Each request reads the files again, so that they can be corrected meanwhile."""

    def __init__(self, config: Config, client_tls: TlsSettings, log: logging.Logger) -> None:
        """`client_tls` are the settings of this member's client port; the flags of --auto-join replace parts."""
        self._config = config
        self._tries_root = True
        has_own_pair = bool(config.auto_join_cert_file)
        self._credentials = Credentials(
            TlsSettings(
                cert_file=config.auto_join_cert_file or client_tls.client_cert_file or client_tls.cert_file,
                key_file=config.auto_join_key_file or client_tls.client_key_file or client_tls.key_file,
                trusted_ca_file=config.auto_join_trusted_ca_file or client_tls.trusted_ca_file,
                is_self_signed=client_tls.is_self_signed and not (has_own_pair or config.auto_join_trusted_ca_file),
                cipher_suites=client_tls.cipher_suites,
                min_version=client_tls.min_version,
                max_version=client_tls.max_version,
            ),
            log,
        )
        # A --cert-file alone may be for a listener that members do not use.
        advertises_tls = any(parse_url(url).is_secure for url in config.advertise_client_urls)
        has_client_pair = has_own_pair or bool(client_tls.client_cert_file)
        self._expects_tls = advertises_tls or has_client_pair or bool(self._credentials.settings.trusted_ca_file)

    async def list_members(self, url: str) -> RemoteCluster:
        # On slow links, the connection, the login and the read take up to ten round trips.
        seconds = max(LIST_SECONDS_MAX, 2 * self._config.election_timeout_seconds)
        async with self._connect(url) as client:
            response = await client.cluster.member_list(linearizable=True, timeout=seconds)
        return RemoteCluster(cluster_id=response.header.cluster_id, members=_decode(response.members))

    async def add_learner(self, url: str, peer_urls: Sequence[str]) -> tuple[int, tuple[Member, ...]]:
        async with self._connect(url) as client:
            response = await client.cluster.member_add(peer_urls, is_learner=True)
        return response.member.ID, _decode(response.members)

    async def remove(self, url: str, member_id: int) -> None:
        async with self._connect(url) as client:
            await client.cluster.member_remove(member_id)

    async def promote(self, url: str, member_id: int) -> None:
        async with self._connect(url) as client:
            await client.cluster.member_promote(member_id)

    @asynccontextmanager
    async def _connect(self, url: str) -> AsyncIterator[AsyncRpcClient]:
        config = self._config
        try:
            name, password = self._read_login()
            # Such a URL is still asked: it works while authentication is off.
            user = "" if self._expects_tls and parse_url(url).scheme == "http" else name
            context = self._credentials.grpc_context() if parse_url(url).is_secure else None
        except (OSError, TlsFilesError, ValueError) as error:
            raise EtcdError(str(error)) from None
        async with AsyncRpcClient(
            [url],
            command_timeout=config.request_timeout_seconds + LIST_SECONDS_MAX,
            dial_timeout=2 * max(1.0, config.election_timeout_seconds),
            ssl_context=context,
            user=user.encode(errors="surrogateescape"),
            password=password if user else b"",
        ) as client:
            try:
                yield client
            except (AuthError, UserNotFound) as error:
                # Root's password may have changed since the first start, and the certificate may be a user's.
                self._tries_root = not isinstance(error, AuthFailed)
                if isinstance(error, UserEmpty) and user != name:
                    raise EtcdError(NO_PASSWORD_TEXT) from None
                raise

    def _read_login(self) -> tuple[str, bytes]:
        """Return the user of the flags, or else root with its initial password, or none. Raise OSError."""
        config = self._config
        if config.auto_join_user:
            return config.auto_join_user, read_password(config.auto_join_password_file)
        if config.initial_root_password_file and self._tries_root:
            with suppress(OSError):  # a cluster that is in use does not need the file, and the start has warned
                return "root", read_password(config.initial_root_password_file)
        return "", b""


def _decode(members: Iterable[rpc_pb2.Member]) -> tuple[Member, ...]:
    return tuple(
        Member(
            id=member.ID,
            name=member.name,
            peer_urls=tuple(member.peerURLs),
            client_urls=tuple(member.clientURLs),
            is_learner=member.isLearner,
        )
        for member in sorted(members, key=lambda member: member.ID)
    )
