"""Finds the client endpoints of a cluster in DNS, for the gateway, the gRPC proxy and etcdctl.

    _etcd-client-ssl._tcp.<domain>    https            --discovery-srv-name=x asks for _etcd-client-ssl-x and
    _etcd-client._tcp.<domain>        http             _etcd-client-x

Without --insecure-discovery a proxy uses only https endpoints that can be reached; with a CA file their certificate
must be one for the domain, too (etcd only connects).

Upstream: client/pkg/srv.GetClient, etcdmain.discoverEndpoints, transport.ValidateSecureEndpoints.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass
from typing import Final

from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.discovery.dns import Dns, LookupFailed, SrvTarget
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.dialing import CertificateCheck, DialFailed, probe
from etcdkit.transport.tls.credentials import TlsFilesError

# Upstream's limit for each endpoint that is tried.
VALIDATION_SECONDS_MAX: Final = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class SrvSettings:
    """The flags for DNS discovery. Without a domain there is no lookup."""

    domain: str = ""
    service_name: str = ""
    is_insecure: bool = False
    trusted_ca_file: str = ""


class Discovered:
    """One client endpoint that DNS lists."""

    __slots__ = ("scheme", "target")

    def __init__(self, scheme: str, target: SrvTarget) -> None:
        self.scheme = scheme
        self.target = target

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.target.address}"


async def discover_endpoints(settings: SrvSettings, log: logging.Logger, dns: Dns | None = None) -> list[Discovered]:
    """Return the endpoints that may be used; none if no domain is given. Raise StartError if DNS lists none."""
    if not settings.domain:
        return []
    try:
        found = await look_up(settings.domain, settings.service_name, dns or Dns())
    except LookupFailed as error:
        raise StartError(str(error)) from None
    urls = [each.url for each in found]
    log_info(log, "discovered cluster from SRV", srv_server=settings.domain, endpoints=urls)
    if settings.is_insecure:
        return found
    log_info(log, "validating discovered SRV endpoints", srv_server=settings.domain, endpoints=urls)
    return await _validate(settings, found, log)


async def look_up(domain: str, service_name: str, dns: Dns) -> list[Discovered]:
    """Return all endpoints, those with TLS first. Raise LookupFailed if there are no records of either kind."""
    suffix = f"-{service_name}" if service_name else ""
    found: list[Discovered] = []
    faults: list[LookupFailed] = []
    for scheme, service in (("https", "etcd-client-ssl"), ("http", "etcd-client")):
        try:
            targets = await dns.find_targets(f"_{service}{suffix}._tcp.{domain}")
        except LookupFailed as error:
            faults.append(error)
        else:
            found += [Discovered(scheme, target) for target in targets]
    if len(faults) == 2:
        raise LookupFailed(f"dns lookup errors: {faults[0]} and {faults[1]}")
    return found


async def _validate(settings: SrvSettings, found: list[Discovered], log: logging.Logger) -> list[Discovered]:
    try:
        check = CertificateCheck(settings.trusted_ca_file, log) if settings.trusted_ca_file else None
    except TlsFilesError as error:
        good, faults = [], [str(error)]
    else:
        results = await asyncio.gather(*(_find_fault(settings, each, check) for each in found))
        good = [each for each, fault in zip(found, results, strict=True) if not fault]
        faults = [fault for fault in results if fault]
    urls = [each.url for each in good]
    if faults:
        text = "failed to validate discovered endpoints"
        log_warn(log, text, srv_server=settings.domain, endpoints=urls, error=",".join(faults))
    else:
        log_info(log, "using validated discovered SRV endpoints", srv_server=settings.domain, endpoints=urls)
    return good


async def _find_fault(settings: SrvSettings, endpoint: Discovered, check: CertificateCheck | None) -> str:
    """Return why the endpoint is not used, or an empty text."""
    if endpoint.scheme != "https":
        return f'"{endpoint.url}" is insecure'
    try:
        if check is not None:
            await check.check(endpoint.target, settings.domain, seconds_max=VALIDATION_SECONDS_MAX)
        else:
            await probe(endpoint.target, seconds_max=VALIDATION_SECONDS_MAX)
    except DialFailed as error:
        return f'"{endpoint.url}" failed to dial ({error})'
    return ""
