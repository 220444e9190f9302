"""Chooses among the client endpoints in DNS, for the gateway and the gRPC proxy.

Without --insecure-discovery a proxy uses only https endpoints that can be reached; with a CA file their certificate
must be one for the domain, too (etcd only connects).

Upstream: etcdmain.discoverEndpoints, transport.ValidateSecureEndpoints.
"""

import asyncio
import logging
from dataclasses import dataclass
from typing import Final

from etcdkit.base.log import log_info, log_warn
from etcdkit.client.discovery import Discovered, look_up
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.dialing import CertificateCheck, DialFailed, probe
from etcdkit.transport.srv import Dns, LookupFailed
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
