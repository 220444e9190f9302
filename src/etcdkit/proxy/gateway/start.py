"""Starts the gateway: finds the endpoints, refuses addresses of the gateway itself, and listens.

Upstream: server/etcdmain/gateway.go. Its messages go to standard output, as there.
"""

import asyncio
import logging
import random
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from etcdkit.base.go.urls import UrlError, parse_url, split_host_port
from etcdkit.base.log import log_info
from etcdkit.embed.sd_notify import notify_ready
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.dialing import CertificateCheck
from etcdkit.proxy.discovery import SrvSettings, discover_endpoints
from etcdkit.proxy.gateway.gateway import TcpGateway
from etcdkit.proxy.gateway.remotes import GatewayEndpoint, Remotes
from etcdkit.transport.host_names import resolve
from etcdkit.transport.listener import PORT_MAX, Listener
from etcdkit.transport.srv import SrvTarget
from etcdkit.transport.tls.credentials import TlsFilesError

# The meaning of --retry-delay=0.
RETRY_SECONDS_DEFAULT: Final = 300.0
EVERY_ADDRESS: Final = ("0.0.0.0", "::")


@dataclass(frozen=True, slots=True, kw_only=True)
class GatewaySettings:
    """The flags of `etcd gateway start`."""

    listen_address: str
    endpoints: Sequence[str]
    retry_seconds: float
    srv: SrvSettings


class WrongAddress(StartError):
    """An address that cannot be used. `str()` goes to standard output, with its newline."""


async def run_gateway(settings: GatewaySettings, log: logging.Logger) -> None:
    """Serve until cancelled. Raise StartError or OSError if it cannot start."""
    remotes = await _find_remotes(settings, log)
    host, port = await _check_addresses(settings.listen_address, [remote.target for remote in remotes])
    if not remotes:
        raise WrongAddress("no endpoints found\n")
    gateway = TcpGateway(
        Remotes(remotes, random.Random()),
        retry_seconds=settings.retry_seconds if settings.retry_seconds > 0 else RETRY_SECONDS_DEFAULT,
        check=_certificate_check(settings, log),
        log=log,
    )
    listener = Listener(host, port, gateway.accept, loop=asyncio.get_running_loop(), log=log)
    await listener.start()
    try:
        notify_ready(log)
        log_info(log, "ready to proxy client requests", endpoints=[remote.target.address for remote in remotes])
        await gateway.keep_retrying()
    finally:
        listener.close()
        await gateway.close()


def _certificate_check(settings: GatewaySettings, log: logging.Logger) -> CertificateCheck | None:
    path = settings.srv.trusted_ca_file
    try:
        return CertificateCheck(path, log) if path else None
    except TlsFilesError as error:
        raise StartError(str(error)) from None


async def _find_remotes(settings: GatewaySettings, log: logging.Logger) -> list[GatewayEndpoint]:
    """Return the endpoints from DNS, or else those of --endpoints."""
    discovered = await discover_endpoints(settings.srv, log)
    if discovered:
        return [
            GatewayEndpoint(each.target, settings.srv.domain if each.scheme == "https" else "") for each in discovered
        ]
    return [_parse_endpoint(text) for text in settings.endpoints]


def _parse_endpoint(text: str) -> GatewayEndpoint:
    address, scheme = text, ""
    try:
        url = parse_url(text)
    except UrlError:
        pass  # `127.0.0.1:2379` is not a URL.
    else:
        address, scheme = url.host or text, url.scheme
    try:
        host, port = split_host_port(address)
        target = SrvTarget(host, int(port))
        if not (port.isascii() and port.isdigit()) or target.port > PORT_MAX:
            raise ValueError
    except ValueError:
        raise WrongAddress(f'error parsing endpoint "{address}"') from None
    return GatewayEndpoint(target, host if scheme == "https" else "")


async def _check_addresses(listen_address: str, targets: Sequence[SrvTarget]) -> tuple[str, int]:
    """Return host and port to listen on. Raise WrongAddress if an endpoint is the gateway itself (CVE-2020-15114)."""
    try:
        host, port_text = split_host_port(listen_address)
    except ValueError:
        raise WrongAddress(f"failed to validate listen address: {listen_address}\n") from None
    listened = await _resolve(host, f"failed to resolve listen host: {host}\n")
    resolved = [await _resolve(each.host, f"failed to resolve endpoint host: {each.host}\n") for each in targets]
    if not (port_text.isascii() and port_text.isdigit()):
        raise StartError(f"listen tcp: address tcp/{port_text}: unknown port")
    port = int(port_text)
    for target, addresses in zip(targets, resolved, strict=True):
        for address in addresses:
            if target.port == port and _is_listened_on(address, listened):
                raise WrongAddress(
                    f"SRV or endpoint ({target.host}:{port}->{address}:{port}) should not resolve to the gateway "
                    f"listen addr ({listen_address})\n"
                )
    return host, port


def _is_listened_on(address: str, listened: list[str]) -> bool:
    if address in listened:
        return True
    return any(each in EVERY_ADDRESS for each in listened) and _is_of_this_machine(address)


def _is_of_this_machine(address: str) -> bool:
    """Return whether this machine has the address; only then can it be bound."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


async def _resolve(host: str, complaint: str) -> list[str]:
    if not host:
        raise WrongAddress(complaint)
    try:
        return await resolve(host)
    except OSError, UnicodeError:
        raise WrongAddress(complaint) from None
