"""Opens the store of a member, and compares its flags with its data."""

import logging
import sys
import time
from collections.abc import Callable, Iterable

from etcdkit.base.log import Duration, log_error, log_info, log_warn
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.bootstrap_defrag import maybe_defragment
from etcdkit.embed.settings.config import PEER_URL_DEFAULT, V2_NOT_YET, V2_SKIP_CHECK, Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import pairs_text, parse_initial_cluster
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.datadir.act import prepare_store
from etcdkit.server.datadir.plan import Plan
from etcdkit.state.members import Member
from etcdkit.state.v2store.store import CLUSTER_NAMESPACE
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.map_size import MAP_BYTES
from etcdkit.storage.backend.store_version import StoreFolder
from etcdkit.storage.commit_rules import urgent_bytes


def open_backend(
    config: Config, plan: Plan, log: logging.Logger, wake: Callable[[], None], progress: StartProgress | None = None
) -> Backend:
    started = time.perf_counter()
    prepare_store(plan, log, progress)
    backend = Backend.open(
        StoreFolder(plan.facts.data_dir.db, is_checked=True),
        batch_interval_seconds=config.batch_interval_seconds,
        batch_limit=config.batch_limit,
        # An interval that the operator has set holds for large buffers, too.
        urgent_bytes=sys.maxsize if config.backend_batch_interval_seconds > 0 else urgent_bytes(config.quota_bytes),
        congested_bytes=config.memory_plan.write_buffer_bytes,
        map_size=2 * max(config.quota_backend_bytes, 0) or MAP_BYTES,
        wake=wake,
    )
    try:
        if plan.source is plan.facts.received and backend.consistent_index < plan.snapshot.index:
            backend.end_entry(plan.snapshot.index, plan.snapshot.term)
            backend.flush()  # only then the received file can be removed
        log_info(
            log, "opened backend db", path=str(plan.facts.data_dir.db), took=Duration(time.perf_counter() - started)
        )
        maybe_defragment(backend, config.bootstrap_defrag_threshold_megabytes, log)
    except BaseException:
        backend.close()
        raise
    return backend


def warn_of_other_members(config: Config, members: Iterable[Member], log: logging.Logger) -> None:
    """Warn if --initial-cluster names members that the data lacks: the data decides, maybe against expectation."""
    try:
        wanted = parse_initial_cluster(config.initial_cluster)
    except StartError:  # a restart does not need the flag
        return
    urls = {url for urls in wanted.values() for url in urls}
    found = [(member.name, url) for member in members for url in member.peer_urls]
    if urls != {PEER_URL_DEFAULT} and not urls <= {url for _, url in found}:
        log_warn(
            log,
            "--initial-cluster names members that this member's data does not have; the flag is ignored",
            initial_cluster=pairs_text(wanted),
            members=",".join(f"{name}={url}" for name, url in sorted(found)),
        )


def check_v2_flags(config: Config) -> None:
    """Raise StartError if the flags of a member without the v2 API ask for it."""
    if config.enable_v2 and config.is_enable_v2_given:
        flag = "--enable-v2"
    elif config.v2_deprecation == V2_NOT_YET and config.is_v2_deprecation_given:
        flag = f"--v2-deprecation={V2_NOT_YET}"
    else:
        return
    raise StartError(
        f"this member behaves as etcd {config.behave_as}, which has no v2 API: remove {flag}. "
        "The v2 API needs --behave-as=3.5. A cluster that has run with a later version needs "
        "`etcdctl downgrade enable` first"
    )


def check_v2_content(recovered: Recovered, stage: str, log: logging.Logger) -> None:
    """Warn of user data in the v2 store; from the next stage of --v2-deprecation on, refuse to start.

    As in etcd, only the snapshot is checked, not the entries after it. Raise StartError.
    """
    store = recovered.v2store
    others = [path for path in store.list_children("/") if path != CLUSTER_NAMESPACE]
    if not any(store.list_children(path) for path in others):
        return
    if stage == V2_SKIP_CHECK:
        log_warn(
            log,
            f"WARNING: --v2-deprecation={stage} is enabled; "
            "v2 content detected, but validation check is being bypassed",
        )
        return
    if stage != V2_NOT_YET:
        error = f"detected disallowed custom content in v2store for stage --v2-deprecation={stage}"
        log_error(log, "illegal v2store content", error=error)
        raise StartError(error)
    log_warn(
        log,
        "detected custom v2store content. Etcd v3.5 is the last version allowing to access it using API v2. "
        "Please remove the content.",
    )
