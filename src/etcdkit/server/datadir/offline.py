"""How offline commands get at the data: from a directory, they read what a start would serve, or are refused."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from etcdkit.base.disk.folders import inheriting_owner, keeping_owner
from etcdkit.base.disk.presence import exists
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import silent_logger
from etcdkit.server.datadir.decide import decide, decide_by_files
from etcdkit.server.datadir.facts import DatabaseFacts, Facts, State
from etcdkit.server.datadir.inspect import DatabaseReader
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.mismatch import find_mismatch
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.server.datadir.repairs import Repair, find_barred_store
from etcdkit.server.upgrade import old_layout
from etcdkit.server.upgrade.old_store import OldStoreReader
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.server.upgrade.steps import upgrade
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.pages.page_file import PageFile
from etcdkit.storage.backend.store_version import StoreFolder
from etcdkit.storage.bolt.reader import BoltReader


def _decide_without_repair(facts: Facts) -> Plan | StartRefusal:
    """Only a member repairs. If it would, the refusal says so before any other advice."""
    outcome = decide_by_files(facts)
    if isinstance(outcome, Plan):
        outcome = find_barred_store(outcome) or outcome
    if isinstance(outcome, StartRefusal) and isinstance(repair := decide(facts), Repair):
        rest = outcome.advice if repair.reason == outcome.reason else str(outcome).lstrip(". ")
        advice = f"First start the member: it tries a self-repair. {rest}"
        return StartRefusal(outcome.reason, repair.cause, advice=advice)
    return outcome


def plan_start(data_dir: DataDir) -> Plan:
    """Inspect and decide. Raise StartRefusal."""
    outcome = _decide_without_repair(inspect(data_dir))
    if isinstance(outcome, StartRefusal):
        raise outcome
    return outcome


def get_database(facts: Facts) -> DatabaseFacts:
    """Return the database that a start would use. Raise StorageError.

    The log may be absent: a --wal-dir need not be named.
    """
    outcome, database = _decide_without_repair(facts), facts.database
    if isinstance(outcome, StartRefusal):
        if outcome.reason != Reason.LOG_MISSING:
            raise outcome
        if database.state == State.CORRUPT:
            raise StartRefusal(Reason.LOG_MISSING, f"{database.error}. {outcome.cause}", advice=outcome.advice)
    elif facts.log.is_intact and outcome.source is not database:
        raise StorageError(
            f"{database.path} is missing or out of date: start the member once, so that it makes a new one"
        )
    if not database.is_intact and not database.is_bolt:
        raise StorageError(f"{facts.data_dir.path} is not the data directory of a member: it has no member/snap/db")
    return database


def get_database_to_rewrite(data_dir: DataDir) -> DatabaseFacts:
    """For commands that keep all keys as they are. They have no --wal-dir, and `member/wal` may be an unused log."""
    facts = inspect(data_dir)
    if facts.needs_upgrade:
        raise find_mismatch(facts) or StorageError(f"{data_dir.path} is of an earlier release: start the member once")
    return facts.database if facts.database.is_intact else get_database(facts)


@contextmanager
def rewriting_database(data_dir: DataDir, report: Callable[[str], None]) -> Iterator[None]:
    """Guard a command that changes the database: no member starts meanwhile, and root leaves no file of its own.

    The directory is upgraded first. `report` gets a line if that has changed the store.
    """
    if upgrade(data_dir, silent_logger(), is_log_known=False):
        report(f"Upgraded {data_dir.path} to the format of this release.\n")
    file = data_dir.db
    with old_layout.lock(data_dir, with_db=False), ExitStack() as stack:
        if exists(file):
            target = file.parent / file.readlink() if file.is_symlink() else file
            folder = target.parent.resolve()
            # A link could point at any of root's folders. So outside `member`, only these files change their owner.
            if folder.is_relative_to(data_dir.member.resolve()):
                stack.enter_context(keeping_owner(data_dir.member, folder))
            stack.enter_context(inheriting_owner(target, file, target, Path(f"{target}-lock")))
        yield


def open_file(path: Path) -> DatabaseReader:
    """Open a snapshot, or a copy of a member's `db`. Raise StorageError."""
    if not is_lmdb(path):
        return BoltReader(path)
    if not old_layout.has_checksums(path):
        return OldStoreReader(path)
    from etcdkit.storage.backend.salvage.verified_salvage import read_verified  # a member's start does not need it

    # A torn copy has pages of several commits, on which LMDB may crash.
    with closing(StoreFolder(path, readonly=True)), closing(PageFile(path)) as file:
        if not (file.roots and read_verified(file, file.roots[0], lambda *item: None).is_whole):
            raise StoreDamaged(path, "records do not match their checksums, as in a copy made while the member ran")
        return StoreReader(path)
