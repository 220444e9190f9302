"""Tells whether a start would be refused, for `etcd --check`. It changes no file, binds no port, and asks no peer.

It runs the start's own checks and its choice. So it has no rules of its own, and its errors are those of the start.
"""

import asyncio
import logging
from dataclasses import dataclass, field, replace
from typing import Final

from etcdkit.base.host.processor import find_processor_fault
from etcdkit.base.ids import format_id
from etcdkit.base.invariant import TooNew
from etcdkit.base.log import log_warn
from etcdkit.embed.initial_root import load_password
from etcdkit.embed.member_files import check_v2_flags
from etcdkit.embed.open_server import check_against_files
from etcdkit.embed.settings.compaction_retention import find_retention_doubt
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.protection import check_client_certificates, find_obstacle_to_peers
from etcdkit.embed.start.choice import AutoJoin, CompleteRestore, Founding, Join, Opening, Refuse, Restart, choose_start
from etcdkit.embed.start.facts import StartFacts, read_facts, read_listed
from etcdkit.embed.start.lone_member import find_refusal_of_peers
from etcdkit.embed.tls import MemberTls
from etcdkit.embed.traffic import checking_traffic
from etcdkit.server.bootstrap.cluster_records import ClusterRecords
from etcdkit.server.bootstrap.recover import check_is_unused, preview
from etcdkit.server.datadir.facts import State
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.repairs import Repair
from etcdkit.server.upgrade import old_layout
from etcdkit.storage.backend.pages.file_format import check_format

_PEERS: Final = "what the peers answer"


@dataclass(slots=True)
class Forecast:
    plan: str = ""
    unchecked: list[str] = field(default_factory=lambda: ["whether the ports are free, and the log can be written"])


async def forecast_start(config: Config, log: logging.Logger) -> Forecast:
    """`config` has passed the checks of the settings. Raise StartError, StorageError or OSError."""
    forecast = Forecast()
    if fault := find_processor_fault("etcd"):
        raise StartError(fault)
    MemberTls(_without_self_signed(config, forecast), log, asyncio.get_running_loop())
    if config.is_proxy:
        check_client_certificates(config)
        forecast.plan = "run a v2 proxy"
        forecast.unchecked.append(_PEERS)
        return forecast
    if doubt := find_retention_doubt(config):
        log_warn(log, doubt)
    if config.enable_distributed_tracing:
        from etcdkit.embed.tracing import MemberTracing  # only such a member needs it

        MemberTracing(config, log).export.close()  # without a span, it calls no collector
    if config.audit_log:
        forecast.unchecked.append("whether the audit log can be written")
    with checking_traffic(replace(config, audit_log="")):
        if config.initial_root_password_file:
            load_password(config, log)
        facts = read_facts(config)
    if config.initial_root_password_file and (config.has_wal or facts.files.database.is_intact):
        forecast.unchecked.append("whether authentication is on, as --initial-root-password-file needs")
    if facts.files.log.state == State.LOCKED:
        _check_running(config, facts, forecast)
    else:
        _check_stopped(config, facts, forecast, log)
    return forecast


def _without_self_signed(config: Config, forecast: Forecast) -> Config:
    """A start would write such certificates into the data directory."""
    checked = config
    if config.auto_tls and not (config.cert_file or config.key_file):
        checked = replace(
            checked, auto_tls=False, listen_client_urls=(), listen_client_http_urls=(), listen_metrics_urls=()
        )
    if config.peer_auto_tls and not (config.peer_cert_file or config.peer_key_file):
        checked = replace(checked, peer_auto_tls=False, listen_peer_urls=())
    if checked is not config:
        forecast.unchecked.append("the self-signed certificates")
    return checked


def _check_running(config: Config, facts: StartFacts, forecast: Forecast) -> None:
    if refusal := find_refusal_of_peers(facts, config):
        raise refusal
    if not config.behavior.has_v2_api:
        check_v2_flags(config)
    forecast.plan = f"restart, once the member that uses {config.data_path} has stopped"
    if step := _read_format(facts.files.data_dir):
        forecast.plan += f"; {step}"
    forecast.unchecked.append("the data directory, except its format: a member is using it")
    if find_obstacle_to_peers(config):
        forecast.unchecked.append("whether the member has peers, which its unprotected peer port would forbid")
    if config.force_new_cluster:
        forecast.unchecked.append("whether the peers have a quorum, which would forbid --force-new-cluster")


def _read_format(data_dir: DataDir) -> str:
    """Return the conversion that the files need. Raise StorageError."""
    store = old_layout.find_store_file(data_dir)
    if store is None:
        return "import upstream's database"
    if store == data_dir.db and old_layout.has_checksums(store):
        check_format(store)
        return ""
    if (old := old_layout.find_store(data_dir)) and old.state == State.TOO_NEW:
        raise TooNew(old.error)
    return "upgrade the files of an earlier release"


def _check_stopped(config: Config, facts: StartFacts, forecast: Forecast, log: logging.Logger) -> None:
    match choice := choose_start(facts, config):
        case Refuse():
            raise choice.error
        case CompleteRestore():
            forecast.plan = "complete the restore"
            forecast.unchecked += [_PEERS, "whether the other flags fit the restored data"]
        case Repair():
            forecast.plan = f"repair the files: {choice.cause}"
            forecast.unchecked.append("whether the repair succeeds")
        case _:
            _check_opening(config, choice, log)
            forecast.plan = _describe(config, choice)
            if facts.files.needs_upgrade or choice.plan.source.is_bolt:
                forecast.plan += f"; {_read_format(facts.files.data_dir)}"
                forecast.unchecked.append("whether the disk has room for that")
            if config.force_new_cluster and isinstance(choice, Restart):
                forecast.unchecked.append("whether the peers have a quorum, which would forbid --force-new-cluster")
            else:
                forecast.unchecked.append(_PEERS)


def _check_opening(config: Config, choice: Opening, log: logging.Logger) -> None:
    plan = choice.plan
    if isinstance(choice, Join):
        check_is_unused(plan, founders=0)
    elif isinstance(choice, Founding) and not config.is_discovered:
        check_is_unused(plan, founders=len(read_listed(config)))
    if isinstance(choice, Restart | Founding):  # a joiner gets its version from the cluster
        check_against_files(config, preview(plan), ClusterRecords(plan), log)


def _describe(config: Config, choice: Opening) -> str:
    names = "the members of its discovery" if config.is_discovered else ", ".join(sorted(read_listed(config)))
    match choice:
        case Restart():
            log = choice.plan.facts.log
            alone = ", as its only member" if config.force_new_cluster else ""
            return f"restart member {format_id(log.member_id)} of cluster {format_id(log.cluster_id)}{alone}"
        case Founding():
            return f"found a new cluster of {names}"
        case Join():
            return f"join the cluster of {names}"
        case AutoJoin():
            return f"join or found the cluster of {names}"
