"""DNS discovery: reads the members' peer URLs from SRV records.

    _etcd-server-ssl._tcp.<domain>    https            --discovery-srv-name=x asks for _etcd-server-ssl-x and
    _etcd-server._tcp.<domain>        http             _etcd-server-x

DNS has no member names: the record with the address that this member advertises gets its name, the others are "0", "1",
...; names only matter until the members publish their own. Ids are computed from the URLs, so every member must
advertise exactly the host names in the records.

Upstream leaves out a host that has no address. A founder keeps it, and waits for it: that host may have the data.

Upstream: client/pkg/srv, Config.GetDNSClusterNames.
"""

import logging

from etcdkit.base.go.urls import parse_url
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.transport.srv import Dns, LookupFailed


async def find_cluster_in_dns(
    config: Config, log: logging.Logger, dns: Dns | None = None, *, is_member: bool = True
) -> dict[str, tuple[str, ...]]:
    """Return the peer URLs by member name from DNS; a starting member must be among them. Raise StartError."""
    suffix = f"-{config.discovery_srv_name}" if config.discovery_srv_name else ""
    is_founder = is_member and config.initial_cluster_state == "new"
    parts: list[str] = []
    faults: list[str] = []
    for scheme, service in (("https", f"etcd-server-ssl{suffix}"), ("http", f"etcd-server{suffix}")):
        found: list[str] = []
        fields: dict[str, str] = {}
        try:
            found = await _find_members(config, scheme, service, dns or Dns(), is_founder=is_founder)
        except LookupFailed as error:
            faults.append(f"error querying DNS SRV records for _{service} {error}")
            fields = {"error": faults[-1]}
        log_info(
            log,
            f"get cluster for {'etcd-server-ssl' if scheme == 'https' else 'etcd-server'} SRV",
            service_scheme=scheme,
            service_name=service,
            server_name=config.name,
            discovery_srv=config.discovery_srv,
            advertise_peer_urls=config.initial_advertise_peer_urls,
            found_cluster=found,
            **fields,
        )
        parts += found
    members = _read_cluster(parts, faults, log)
    if is_member and config.name not in members:
        text = f'cannot find local etcd member "{config.name}" in SRV records'
        raise StartError(f"error setting up initial cluster: {text}")
    return members


def _read_cluster(parts: list[str], faults: list[str], log: logging.Logger) -> dict[str, tuple[str, ...]]:
    fault = "; ".join(faults)
    if fault:
        log_warn(log, "failed to resolve during SRV discovery", error=fault)
    if not parts:
        raise StartError(f"error setting up initial cluster: {fault}")
    for part in parts:
        log_info(log, "got bootstrap from DNS for etcd-server", node=part)
    return parse_initial_cluster(",".join(parts))


async def _find_members(config: Config, scheme: str, service: str, dns: Dns, *, is_founder: bool) -> list[str]:
    """Return `name=url` for each record of one service. Raise LookupFailed."""
    parsed = [(url, parse_url(url)) for url in config.initial_advertise_peer_urls]
    advertised = {await dns.find_address(each.hostname, int(each.port)): url for url, each in parsed}
    targets = await dns.find_targets(f"_{service}._tcp.{config.discovery_srv}")
    parts: list[str] = []
    fault = ""
    number = 0
    for target in targets:
        try:
            own = advertised.get(await dns.find_address(target.host, target.port))
        except LookupFailed as error:
            own, fault = None, str(error)
            if not is_founder:
                continue
        url = f"{scheme}://{target.address}"
        if own is not None and parse_url(own).scheme != scheme:
            fault = f"bootstrap at {url} from DNS for {service} has scheme mismatch with expected peer {own}"
            continue
        parts.append(f"{config.name if own is not None else number}={url}")
        number += own is None
    if not parts:
        raise LookupFailed(fault or "no records")
    return parts
