"""TLS of one member: builds the listeners' TLS servers and the TLS client for peers from the flags.

    client side    --cert-file ...        client, client-http and metrics URLs with https
    peer side      --peer-cert-file ...   peer URLs with https; all connections to other members

If certificates are given but a URL has http, a warning says that they are not used there.
"""

import asyncio
import dataclasses
import ipaddress
import logging
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from etcdkit.base.go.urls import is_address, parse_url
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.peer_access import PeerAccess
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.leases.forwarding import REQUESTS_AT_ONCE_MAX
from etcdkit.server.upgrade.old_layout import find_store_file
from etcdkit.transport.http1.client import IdleConnections
from etcdkit.transport.http1.fetch import BODY_BYTES_MAX, HttpAnswer, fetch
from etcdkit.transport.tls import Credentials, HandshakeLimiter, TlsClient, TlsFilesError, TlsServer, TlsSettings
from etcdkit.transport.tls.ciphers import lacks_http2_suite
from etcdkit.transport.tls.own_certificate import SMALL_KEY

FIXTURES: Final = "fixtures"
# The protocols of ports without gRPC: they serve only HTTP/1.1.
ALPN_HTTP1: Final = ("http/1.1",)
# Upstream closes a silent peer connection after 5 s.
IDLE_SECONDS: Final = 3.0


class MemberTls:
    """Created before the listeners; raises StartError or OSError if files are missing or invalid."""

    def __init__(self, config: Config, log: logging.Logger, loop: asyncio.AbstractEventLoop) -> None:
        self._log = log
        self._loop = loop
        peers = _of_peers(config, log)
        clients = self.client_settings = _of_clients(config, log)
        self._warn_about_http(config, clients, peers)
        # One for each side: however many clients connect, the handshake of a peer neither waits nor is dropped.
        self._limiters = {endpoint: HandshakeLimiter(loop) for endpoint in ("client", "peer")}
        self.peers = Credentials(peers, log)
        self._clients = Credentials(clients, log)
        self._http1 = Credentials(clients, log, alpn=ALPN_HTTP1)
        # How other members are reached, and asked something.
        self.client_of_peers = TlsClient(self.peers, loop=loop, local_ip=_choose_local_ip(config, log))
        self._idle = IdleConnections(REQUESTS_AT_ONCE_MAX, IDLE_SECONDS)
        self.election_timeout_seconds = config.election_timeout_seconds
        if peers != TlsSettings():  # without settings nothing can be wrong, and loading the system's CAs takes time
            _check(self.peers)
        if _has_tls(config.listen_peer_urls):
            _check_own_certificate(self.peers, config, log, is_peer=True)
        if _has_tls(config.listen_client_urls):
            _check(self._clients)
            _check_http2(clients)
            _check_own_certificate(self._clients, config, log, is_peer=False)
        if _has_tls((*config.listen_client_http_urls, *config.listen_metrics_urls)):
            _check(self._http1)
        self.peer_access = PeerAccess(config.listen_client_urls, clients=self._clients, peers=self.peers)

    async def fetch(
        self,
        url: str,
        *,
        method: str = "GET",
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        timeout_seconds: float | None,
        dial_seconds: float | None = None,
        body_bytes_max: int = BODY_BYTES_MAX,
    ) -> HttpAnswer:
        """Ask another member. Raise OSError.

        It gets at least an election timeout: a request takes several round trips, and only that setting tells how slow
        the links are.
        """
        if timeout_seconds is not None:
            timeout_seconds = max(timeout_seconds, self.election_timeout_seconds)
        return await fetch(
            url,
            method=method,
            body=body,
            headers=headers,
            timeout_seconds=timeout_seconds,
            dial_seconds=dial_seconds,
            body_bytes_max=body_bytes_max,
            tls=self.client_of_peers,
            idle=self._idle,
        )

    async def keep_connections(self) -> None:
        """Wait until cancelled, and then close the idle connections of `fetch`."""
        try:
            await self._loop.create_future()
        finally:
            self._idle.close()

    def peer_server(self, url: str) -> TlsServer | None:
        return self._server(self.peers, url, checks_addresses=True, endpoint="peer")

    def client_server(self, url: str) -> TlsServer | None:
        return self._server(self._clients, url, checks_addresses=False)

    def client_http_server(self, url: str) -> TlsServer | None:
        return self._server(self._http1, url, checks_addresses=False)

    def metrics_server(self, url: str) -> TlsServer | None:
        # As in etcd, this port checks addresses like the peer port.
        return self._server(self._http1, url, checks_addresses=True)

    def _server(
        self, credentials: Credentials, url: str, *, checks_addresses: bool, endpoint: str = "client"
    ) -> TlsServer | None:
        parsed = parse_url(url)
        if not parsed.is_secure:
            return None
        # A client on a unix socket has no address to compare with its certificate.
        checks = checks_addresses and not parsed.is_socket
        limiter = self._limiters[endpoint]
        return TlsServer(
            credentials, limiter, loop=self._loop, log=self._log, checks_addresses=checks, endpoint=endpoint
        )

    def client_of_members(self) -> TlsClient:
        """Return the client of a v2 proxy for client ports. Its certificate is the one it serves, or the peers'."""
        return TlsClient(self.peers if self._clients.settings.is_empty else self._clients, loop=self._loop)

    def find_expiries(self) -> dict[str, int]:
        """Return when the certificates in use expire, in Unix seconds by path."""
        expiries = self._clients.find_expiries() | self.peers.find_expiries()
        # The label of a metric must be UTF-8, and a path need not be.
        return {os.fsencode(path).decode(errors="replace"): expiry for path, expiry in expiries.items()}

    # -- log messages

    def _warn_about_http(self, config: Config, clients: TlsSettings, peers: TlsSettings) -> None:
        for side, urls, kind, flag in (
            (peers, config.listen_peer_urls, "peer_url", "--peer-client-cert-auth"),
            (clients, config.listen_client_urls, "client_url", "--client-cert-auth"),
        ):
            if not side.is_empty and kind == "peer_url":
                log_info(self._log, "starting with peer TLS", tls_info=describe(side), cipher_suites=side.cipher_suites)
            for url in urls:
                if parse_url(url).is_secure:
                    continue
                if not side.is_empty:
                    text = "scheme is HTTP while key and cert files are present; ignoring key and cert files"
                    log_warn(self._log, text, **{kind: url})
                if side.client_cert_auth:
                    text = f"scheme is HTTP while {flag} is enabled; ignoring client cert auth for this URL"
                    log_warn(self._log, text, **{kind: url})


def describe(settings: TlsSettings) -> str:
    """Return the settings of one side as etcd logs them. Upstream: TLSInfo.String."""
    return (
        f"cert = {settings.cert_file}, key = {settings.key_file}, client-cert={settings.client_cert_file}, "
        f"client-key={settings.client_key_file}, trusted-ca = {settings.trusted_ca_file}, "
        f"client-cert-auth = {str(settings.client_cert_auth).lower()}, crl-file = {settings.crl_file}"
    )


def _choose_local_ip(config: Config, log: logging.Logger) -> str:
    """Return the address from which peers are dialed; empty: the kernel chooses. Upstream: Config.InferLocalAddr."""
    if not config.set_member_local_addr:
        return ""
    urls = config.initial_advertise_peer_urls
    hosts = (parse_url(url).hostname for url in urls)
    for address in map(ipaddress.ip_address, filter(is_address, hosts)):
        if not (address.is_loopback or address.is_unspecified):
            log_info(log, "setting member local address", LocalAddr=str(address))
            return str(address)
    text = "unable to set a member local address due to lack of suitable local addresses"
    log_warn(log, text, advertise_peer_urls=urls)
    return ""


def _of_clients(config: Config, log: logging.Logger) -> TlsSettings:
    settings = dataclasses.replace(
        _protocol(config),
        cert_file=config.cert_file,
        key_file=config.key_file,
        client_cert_file=config.client_cert_file,
        client_key_file=config.client_key_file,
        trusted_ca_file=config.trusted_ca_file,
        client_cert_auth=config.client_cert_auth,
        crl_file=config.client_crl_file,
        allowed_cn=config.client_cert_allowed_cn,
        allowed_hostname=config.client_cert_allowed_hostname,
        skip_client_san_verification=config.client_skip_client_san_verification,
    )
    return _or_self_signed(settings, config, "client", config.listen_client_urls, log) if config.auto_tls else settings


def _of_peers(config: Config, log: logging.Logger) -> TlsSettings:
    settings = dataclasses.replace(
        _protocol(config),
        cert_file=config.peer_cert_file,
        key_file=config.peer_key_file,
        client_cert_file=config.peer_client_cert_file,
        client_key_file=config.peer_client_key_file,
        trusted_ca_file=config.peer_trusted_ca_file,
        client_cert_auth=config.peer_client_cert_auth,
        crl_file=config.peer_crl_file,
        allowed_cn=config.peer_cert_allowed_cn,
        allowed_hostname=config.peer_cert_allowed_hostname,
        skip_client_san_verification=config.peer_skip_client_san_verification,
    )
    return _or_self_signed(settings, config, "peer", config.listen_peer_urls, log) if config.peer_auto_tls else settings


def _protocol(config: Config) -> TlsSettings:
    """Return the settings that both sides share: cipher suites and versions."""
    return TlsSettings(
        cipher_suites=config.cipher_suites,
        min_version=config.tls_min_version or TlsSettings().min_version,
        max_version=config.tls_max_version,
    )


def _or_self_signed(
    settings: TlsSettings, config: Config, name: str, urls: Sequence[str], log: logging.Logger
) -> TlsSettings:
    """Return `settings`. If they have no certificate, return new ones with a self-signed one, and no other flags."""
    if not settings.is_empty:
        log_warn(log, f"ignoring {name} auto TLS since certs given")
        return settings
    from etcdkit.embed.self_signed import ensure_self_signed  # a usual start does not need it

    folder = Path(config.data_path) / FIXTURES / name
    cert, key = ensure_self_signed(
        folder,
        [parse_url(url).hostname for url in urls],
        years=config.self_signed_cert_validity_years,
        is_for_peers=name == "peer",
        log=log,
    )
    return dataclasses.replace(_protocol(config), cert_file=cert, key_file=key, is_self_signed=True)


def _has_tls(urls: Sequence[str]) -> bool:
    return any(parse_url(url).is_secure for url in urls)


def _check(credentials: Credentials) -> None:
    try:
        credentials.check()
    except TlsFilesError as error:
        raise StartError(str(error)) from None


def _check_own_certificate(credentials: Credentials, config: Config, log: logging.Logger, *, is_peer: bool) -> None:
    """Warn of a fault. Raise StartError, before a file is changed, if it would break a take-over from Go."""
    urls = map(parse_url, config.initial_advertise_peer_urls if is_peer else config.advertise_client_urls)
    hosts = [url.hostname for url in urls if url.is_secure and not url.is_socket]
    if found := credentials.find_own_fault(hosts, is_peer=is_peer):
        path, fault = found
        # Go's clients accept the other faults. With a small key, OpenSSL does not even show the certificate.
        is_fatal = is_peer or fault.code == SMALL_KEY
        effect = (
            "peers would refuse" if is_peer else "no client could connect with" if is_fatal else "clients may refuse"
        )
        difference = ", which upstream accepts and OpenSSL does not" if fault.is_valid_in_go else ""
        text = f"{effect} {path}{difference}: {fault.text}"
        # A member that has run with it, perhaps alone, must start again.
        if is_fatal and fault.is_valid_in_go and not find_store_file(DataDir(config.data_path)):
            raise StartError(text)
        log_warn(log, text)


def _check_http2(settings: TlsSettings) -> None:
    """Raise StartError as Go's HTTP/2 server does if none of its required suites is selected."""
    if lacks_http2_suite(settings.cipher_suites):
        raise StartError(
            "http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at least one "
            "of TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)"
        )
