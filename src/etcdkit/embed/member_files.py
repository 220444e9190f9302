"""Opens the files of a member: the store, the WAL, and the member's identity in it."""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from etcdkit.base.folders import removing_on_failure
from etcdkit.base.ids import format_id
from etcdkit.base.invariant import LogRefused, StorageError
from etcdkit.base.log import Duration, log_error, log_info, log_warn
from etcdkit.embed.auto_join.tickets import FILE_NAME
from etcdkit.embed.bootstrap_defrag import maybe_defragment
from etcdkit.embed.replaced_store import RESTORE_TERM, read_position
from etcdkit.embed.settings.config import PEER_URL_DEFAULT, V2_NOT_YET, V2_SKIP_CHECK, Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import pairs_text, parse_initial_cluster
from etcdkit.server.bootstrap.recover import Folders, Identity, Recovered
from etcdkit.server.repair.data_dir import DataDir
from etcdkit.state.members import Member
from etcdkit.state.v2store.store import CLUSTER_NAMESPACE
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.map_size import MAP_BYTES
from etcdkit.storage.bolt.import_bolt import has_store, import_bolt, open_or_import, read_consistent_index
from etcdkit.storage.rescue_command import rescue_hint
from etcdkit.storage.wal.names import list_segments

MIXED_ADVICE: Final = "they do not belong together. Check --data-dir, --wal-dir and their volumes first"


def open_backend(
    config: Config, folders: Folders, recovered: Recovered, log: logging.Logger, wake: Callable[[], object]
) -> Backend:
    started = time.perf_counter()

    def open_it() -> Backend:
        return open_or_import(
            folders.member,
            batch_interval_seconds=config.batch_interval_seconds,
            batch_limit=config.batch_limit,
            map_size=2 * max(config.quota_backend_bytes, 0) or MAP_BYTES,
            wake=wake,
            log=log,
        )

    backend = open_it()
    snapshot, received = recovered.snapshot, Path(recovered.snapshotter.db_file_path(recovered.snapshot.index))
    if backend.consistent_index < snapshot.index and received.exists():
        # The log has a snapshot from the leader, but the member stopped before the store was replaced.
        backend.close()
        import_bolt(received, folders.member, origin="snapshot")
        backend = open_it()
        log_info(log, "recovered the store from a received snapshot", path=str(received))
        if backend.consistent_index < snapshot.index:
            backend.end_entry(snapshot.index, snapshot.term)
            backend.flush()  # only then the file can be removed
    log_info(log, "opened backend db", path=str(folders.member / "store"), took=Duration(time.perf_counter() - started))
    maybe_defragment(backend, config.bootstrap_defrag_threshold_megabytes, log)
    return backend


def check_log_not_missing(data_dir: DataDir, identity: Identity) -> None:
    """Raise LogRefused if there is no log, and the data is beyond the end of a new one. This creates nothing."""
    if list_segments(str(data_dir.wal)):
        return
    if has_store(data_dir.member):
        with closing(Backend.open(data_dir.member)) as backend:
            index = backend.consistent_index
    else:
        index = next((read_consistent_index(db) for db in (data_dir.db, data_dir.imported_db) if db.exists()), 0)
    if index > (0 if identity.existing_cluster else len(identity.new_cluster().members)):
        raise LogRefused(
            f"the store has applied index {index}, but {data_dir.wal} has no log. Check --wal-dir first. To start "
            "without data, move the data directory away. Go on only if the log is lost"
        )


@contextmanager
def making_store(data_dir: DataDir) -> Iterator[None]:
    """Let the block make the first store. If it fails, leave the directory as upstream or a restore left it."""
    db = data_dir.db.stat() if data_dir.db.exists() else None
    with removing_on_failure(data_dir.store) as found:
        if "current" in found:
            raise StorageError(f"{data_dir.store} has appeared during the start, as after a late mount; start again")
        try:
            yield
        except BaseException:
            with suppress(OSError):
                if db is not None and os.path.samestat(db, data_dir.imported_db.stat()):
                    data_dir.imported_db.rename(data_dir.db)
            raise


def has_unlogged_data(data_dir: DataDir, recovered: Recovered) -> bool:
    """Return whether the log looks complete, but lacks restored keys: only the `db` of a restore was put in place.

    Upstream would replay such a log into an empty database, and serve that. A snapshot makes it refuse.
    """
    if not recovered.snapshot.is_empty():
        return False
    try:
        return read_position(data_dir.imported_db)[1] == RESTORE_TERM
    except StorageError:  # there is none, or it is damaged; the member does not need it
        return False


def check_same_cluster(recovered: Recovered, cluster_id: int) -> None:
    """Raise LogRefused if the data directory knows its cluster (else `cluster_id` is 0), and the log is of another."""
    if cluster_id not in (0, recovered.cluster_id):
        raise LogRefused(
            f"the data directory is of cluster {format_id(cluster_id)} (member/{FILE_NAME}), "
            f"but the log is of cluster {format_id(recovered.cluster_id)}: {MIXED_ADVICE}"
        )


def check_same_history(recovered: Recovered, backend: Backend) -> None:
    """Raise LogRefused if the store's last entry is not the log's entry of that index. Old stores have no term."""
    index, term = backend.consistent_index, backend.term
    if term and any(entry.index == index and entry.term != term for entry in recovered.entries):
        raise LogRefused(f"the store has applied entry {index} of term {term}, which the log lacks: {MIXED_ADVICE}")


def with_way_out(error: LogRefused, folders: Folders) -> LogRefused:
    """Return the error with the command that brings back what is left."""
    return LogRefused(f"{error}. {rescue_hint(folders.member / 'store')}")


def warn_of_other_members(config: Config, members: Iterable[Member], log: logging.Logger) -> None:
    """Warn if --initial-cluster names members that the data lacks: the data decides, maybe against expectation.

    For example, three members that were restored without --initial-cluster are three clusters, all of them healthy.
    """
    try:
        wanted = parse_initial_cluster(config.initial_cluster)
    except StartError:  # a restart does not need the flag
        return
    urls = {url for urls in wanted.values() for url in urls}
    found = [(member.name, url) for member in members for url in member.peer_urls]
    if urls != {PEER_URL_DEFAULT} and not urls <= {url for _, url in found}:
        log_warn(
            log,
            "--initial-cluster names members that this member's data does not have; the data counts",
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
