"""All that the choice of a start reads, beside the flags. Reading it changes no file."""

from dataclasses import dataclass

from etcdkit.base.invariant import StorageError
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.embed.start.force_refusal import ForceRefusalFile
from etcdkit.embed.start.tickets import TicketFile, Tickets
from etcdkit.server.bootstrap.new_cluster import is_placeholder
from etcdkit.server.bootstrap.restore_record import RestoreRecord, load_restore_record
from etcdkit.server.datadir.facts import REPLACING_PEERS_MIN, Facts, State
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.mismatch import has_stale_tickets
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.state.members import Member


@dataclass(slots=True, kw_only=True)
class StartFacts:
    files: Facts
    restored_members: tuple[Member, ...] = ()  # of a restore's log, before its first election
    restore: RestoreRecord | None = None  # of such a log, or of a restore's `db` without it
    tickets: Tickets = Tickets()  # beside a log; none if they are stale or corrupt
    tickets_error: StorageError | None = None
    is_force_refused: bool = False  # see `forced_start`
    is_restore_complete: bool = False  # by this start

    @property
    def has_placeholder(self) -> bool:
        """Whether the restore had no --initial-cluster. A start alone gives its member other URLs, and no name."""
        members = self.restored_members
        return len(members) == 1 and (is_placeholder(members[0]) or not members[0].name)


def read_facts(config: Config, progress: StartProgress | None = None, damage: StorageError | None = None) -> StartFacts:
    """Inspect the member's directory. `damage` is the corruption that this start has found."""
    files = inspect(DataDir(config.data_path, config.wal_path), damage=damage, progress=progress)
    facts = StartFacts(files=files)
    if files.log.is_just_restored or files.database.is_just_restored:
        from etcdkit.server.bootstrap.restore_rewrite import read_restored_members  # a usual start does not need it

        facts.restored_members = read_restored_members(files)
        if facts.restored_members or files.log.hard_state.is_empty():
            record = load_restore_record(files.data_dir)
            facts.restore = record if record and record.describes(files) else None
    if files.log.state in (State.INTACT, State.CORRUPT) and not has_stale_tickets(files):
        try:
            facts.tickets = TicketFile(config.member_path).load_intact()
        except StorageError as error:
            facts.tickets_error = error
    if files.log.is_intact:
        facts.is_force_refused = ForceRefusalFile(config.member_path).is_saved()
    apply_flags(facts, config)
    return facts


def apply_flags(facts: StartFacts, config: Config) -> None:
    """Add which repairs the flags allow."""
    repair = facts.files.repair
    repair.is_on = may_repair(config)
    repair.may_replace = (
        config.auto_join
        and len(read_listed(config).keys() - {config.name}) >= REPLACING_PEERS_MIN
        and facts.files.log.state in (State.INTACT, State.CORRUPT)
        and not (facts.tickets.former_cluster or facts.tickets_error)
    )
    if config.unsafe_no_fsync:
        repair.obstacle = "with --unsafe-no-fsync, the log may have lost entries"


def may_repair(config: Config) -> bool:
    return config.self_repair and not config.force_new_cluster


def read_listed(config: Config) -> dict[str, tuple[str, ...]]:
    """Return the peer URLs by name of --initial-cluster; none if it is invalid, since a restart does not need it."""
    try:
        return parse_initial_cluster(config.initial_cluster)
    except StartError:
        return {}
