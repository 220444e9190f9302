"""`snapshot restore`: checks the settings, and reports errors with etcd's texts.

`etcdkit.server.bootstrap.from_snapshot` does the work.
"""

import os
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, SupportsIndex

from etcdkit.admin.access import DEFAULT_LOG, AdminLog
from etcdkit.admin.advice import check_not_left_behind, check_nothing_missing, report_of
from etcdkit.admin.archive.verify import V2_WITHHELD
from etcdkit.admin.arguments import naming_arguments
from etcdkit.admin.errors import AdminError, InvalidDatabase, InvalidSetting, reason_of
from etcdkit.admin.later_requests import describe_foreign_log, find_member
from etcdkit.admin.point_in_time import PointInTime, check_is_whole, snapshot_at
from etcdkit.admin.second_restore import check_bump, find_archived_revision
from etcdkit.base.disk.file_digest import has_digest, matches_digest
from etcdkit.base.go.urls import UrlError, parse_urls
from etcdkit.base.invariant import StorageError
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_initial_cluster
from etcdkit.server.bootstrap.from_snapshot import ArchiveRefused, RestorePlan, plan_restore, write_restore
from etcdkit.server.bootstrap.new_cluster import NewCluster, is_placeholder, plan_new_cluster
from etcdkit.server.datadir.layout import DataDir
from etcdkit.state.v2store.user_content import has_user_content
from etcdkit.storage.bolt.pages import BoltError
from etcdkit.storage.bolt.v2_trailer import lacks_withheld_store
from etcdkit.storage.wal.directory import is_empty_mount

# A member's start adds this prefix; the restore of 3.5 does not.
START_PREFIX: Final = "error setting up initial cluster: "
V2_CONTENT: Final = (
    "the restored data has v2 keys, users or roles, so a member refuses to start with it as etcd 3.6 or later. Start "
    "as 3.5 and remove them, or drop them: start all members with --v2-deprecation=write-only-skip-check"
)
WILL_WAIT: Final = (
    "this restore has no --initial-cluster. If the member starts with one that lists others, it waits until all of "
    "them run with the same data. To start it alone, list only this member, or add --force-new-cluster once"
)


@dataclass(frozen=True, kw_only=True)
class RestoreSettings:
    """The flags of `etcdutl snapshot restore`. A bumped revision is marked as compacted; 0 keeps the history.

    Without `bump_revision`, the bump is one billion, and the first start raises it by the clock.
    """

    name: str = "default"
    initial_cluster: str = "default=http://localhost:2380"
    initial_advertise_peer_urls: str = "http://localhost:2380"
    initial_cluster_token: str = "etcd-cluster"
    wal_dir: str = ""
    bump_revision: int | None = None
    skip_hash_check: bool = False
    from_wal_dir: str = ""
    apply_uncertain: bool = False
    accept_loss: bool = False


@dataclass(kw_only=True)
class RestoreReport:
    """What a restore has found out about its source. All of it is empty for a sound snapshot."""

    notes: list[str] = field(default_factory=list)  # what the data of a stopped member was made of
    missing: list[str] = field(default_factory=list)  # writes that are lost; only with `accept_loss`
    uncertain: list[str] = field(default_factory=list)  # what may be lost or different
    has_unapplied: bool = False  # `apply_uncertain` would apply more of the log
    is_verified: bool = True  # False if a note names a check that was not possible

    @property
    def is_complete(self) -> bool:
        """Whether the source shows no sign of a lost or changed write."""
        return not (self.missing or self.uncertain or self.has_unapplied)


class _ArchiveLog(AdminLog):
    """Each warning about archives is a doubt about the result, so it also goes into the report."""

    def __init__(self, log: AdminLog) -> None:
        self._log = log
        self.warnings: list[str] = []

    def info(self, text: str) -> None:
        self._log.info(text)

    def warn(self, text: str) -> None:
        self.warnings.append(text)
        self._log.warn(text)

    def uncertain(self, text: str) -> None:
        self.warnings.append(text)
        self._log.uncertain(text)


@naming_arguments()
def restore(
    source: str | Path,
    data_dir: str | Path,
    settings: RestoreSettings = RestoreSettings(),  # noqa: B008 (it is frozen)
    *,
    point: PointInTime | None = None,
    log: AdminLog = DEFAULT_LOG,
) -> RestoreReport:
    """Make a data directory of a snapshot, a stopped member, or a `point` in a folder of archives. Raise AdminError."""
    source, data_dir = str(source), str(data_dir)
    if not data_dir:
        raise ValueError("data_dir must not be empty")
    if settings.bump_revision and not isinstance(settings.bump_revision, SupportsIndex):
        raise InvalidSetting("bump_revision must be an integer")
    if settings.bump_revision and settings.bump_revision < 0:
        raise InvalidSetting("bump_revision must not be negative")
    if point is None:
        check_is_whole(source)
    check_not_left_behind(source)
    new_cluster = _plan(settings)
    wal_dir = settings.wal_dir or os.path.normpath(DataDir(Path(data_dir)).wal)
    _check_folders(data_dir, wal_dir)
    source, missing = _choose_source(source, settings, log)
    archived = find_archived_revision(Path(source), is_folder=point is not None)
    archive_log = _ArchiveLog(log)
    built = point and snapshot_at(Path(source), point, Path(data_dir), archive_log, accept_loss=settings.accept_loss)
    with built or nullcontext(source) as snapshot:
        missing += _check_withheld(Path(snapshot), settings, log)
        snap_dir = os.path.normpath(DataDir(Path(data_dir)).snap)
        places = {"path": str(snapshot), "wal-dir": wal_dir, "data-dir": data_dir, "snap-dir": snap_dir}
        log.step("restoring snapshot", places)
        target = DataDir(Path(data_dir), Path(wal_dir))
        report = _restore_files(str(snapshot), target, new_cluster, settings, log, archived)
        log.step("restored snapshot", places)
    if all(map(is_placeholder, new_cluster.members)):
        log.advise(WILL_WAIT)
    report.uncertain += archive_log.warnings
    report.missing += missing
    if settings.skip_hash_check and os.path.isfile(source) and not _is_verified(Path(source)):
        report.uncertain.append("all keys: the snapshot has no hash, or does not match it")
    return report


def _choose_source(source: str, settings: RestoreSettings, log: AdminLog) -> tuple[str, list[str]]:
    """Return what to read, and what that lacks. A member's `db` stands for its directory, whose log has more."""
    member = find_member(source, settings.from_wal_dir)
    if member is None:
        return source, []
    cause = describe_foreign_log(member)
    if cause is None:
        return str(member.path), []
    missing = f"what was written after the last commit of {source}, if anything: {cause}"
    return source, [_accept_loss(missing, settings, log)]


def _check_withheld(snapshot: Path, settings: RestoreSettings, log: AdminLog) -> list[str]:
    """Return what the member has left out of its snapshot. Other programs save such a file without a word."""
    with suppress(OSError):  # the next reader of the file says why
        if snapshot.is_file() and lacks_withheld_store(snapshot):
            return [_accept_loss(V2_WITHHELD, settings, log)]
    return []


def _accept_loss(missing: str, settings: RestoreSettings, log: AdminLog) -> str:
    check_nothing_missing([missing], accept_loss=settings.accept_loss)
    log.warn(f"going on without {missing}")
    return missing


def _is_verified(snapshot: Path) -> bool:
    return has_digest(snapshot) and matches_digest(snapshot)


def _plan(settings: RestoreSettings) -> NewCluster:
    try:
        config = Config(
            name=settings.name,
            initial_cluster=settings.initial_cluster,
            initial_cluster_token=settings.initial_cluster_token,
            initial_advertise_peer_urls=parse_urls(settings.initial_advertise_peer_urls),
        )
        urls_by_name = check_initial_cluster(config)
    except (UrlError, StartError) as error:
        raise InvalidSetting(str(error).removeprefix(START_PREFIX)) from None
    return plan_new_cluster(urls_by_name, settings.name, settings.initial_cluster_token)


def _check_folders(data_dir: str, wal_dir: str) -> None:
    try:
        is_free = not os.path.lexists(data_dir) or not os.listdir(data_dir)
    except OSError:
        is_free = False
    if not is_free:
        raise AdminError(f'data-dir "{data_dir}" not empty or could not be read')
    if os.path.lexists(wal_dir) and not is_empty_mount(wal_dir):
        raise AdminError(f'wal-dir "{wal_dir}" exists')


def _restore_files(
    snapshot: str,
    target: DataDir,
    new_cluster: NewCluster,
    settings: RestoreSettings,
    log: AdminLog,
    archived_revision: int,
) -> RestoreReport:
    try:
        with plan_restore(
            Path(snapshot),
            target,
            check_hash=not settings.skip_hash_check,
            bump_revision=settings.bump_revision,
            source_wal_dir=Path(settings.from_wal_dir) if settings.from_wal_dir else None,
            apply_uncertain=settings.apply_uncertain,
        ) as plan:
            _check_plan(plan, settings, log, archived_revision)
            _log_members(write_restore(plan, new_cluster), log)
    except BoltError as error:
        raise InvalidDatabase(f"failed to open database: {error}") from None
    except (ArchiveRefused, StorageError) as error:
        raise AdminError(str(error)) from None
    except OSError as error:
        step = "open" if error.filename == snapshot else "mkdir"
        raise AdminError(f"{step} {error.filename}: {reason_of(error)}") from None
    if has_user_content(plan.v2store):
        log.advise(V2_CONTENT)
    if (rescued := plan.rescued) is None:
        return RestoreReport()
    return RestoreReport(
        notes=rescued.notes,
        missing=rescued.missing,
        uncertain=rescued.uncertain,
        has_unapplied=rescued.has_unapplied,
        is_verified=rescued.is_verified,
    )


def _check_plan(plan: RestorePlan, settings: RestoreSettings, log: AdminLog, archived_revision: int) -> None:
    """Report the plan. Raise AdminError if it loses writes, or repeats revisions."""
    if plan.rescued:
        log.rescued(report_of(plan.rescued))
        check_nothing_missing(plan.rescued.missing, accept_loss=settings.accept_loss)
    if plan.is_bumped:
        latest, raised = plan.latest_revision, plan.record.revision
        check_bump(plan.record, latest=latest, archived=archived_revision)
        fields = {"latest-revision": latest, "bump-amount": raised - latest, "new-latest-revision": raised}
        log.step("bumping latest revision", fields)
        log.step("marking revision compacted", {"revision": raised})


def _log_members(new_cluster: NewCluster, log: AdminLog) -> None:
    log.step("Trimming membership information from the backend...", {})
    for member in new_cluster.members:
        ids = {"cluster-id": f"{new_cluster.cluster_id:x}", "local-member-id": "0", "added-peer-id": f"{member.id:x}"}
        log.step("added member", {**ids, "added-peer-peer-urls": list(member.peer_urls)})
