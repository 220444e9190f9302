"""A cluster's data directories as a few values, and every state that the shipped decisions lead to.

`decide`, `judge` and the changes to the record are the shipped code. Files, requests and Raft are modelled:

  * The last entry is an acknowledged write. A full log has it, and a short one does not.
  * At each step, a member reaches any subset of its peers. That covers members that are down, and every start order.
  * A repair may end after each of its writes, as in a crash.
  * All diverged stores are equal, which is the worst case.
  * A loss of entries is detected, and a member catches up from the leader's log. The manual names both limits.
"""

import itertools
from dataclasses import asdict, replace
from functools import cache
from pathlib import Path
from typing import NamedTuple

from etcdkit.pb.raft_values import Entry
from etcdkit.server.datadir import peers as peer_rules
from etcdkit.server.datadir import repairs
from etcdkit.server.datadir.decide import decide
from etcdkit.server.datadir.facts import DatabaseFacts, Facts, LogFacts, RepairFacts, State
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.peers import HistoryHash, LocalMember, PeerFacts, Status, StoreVerdict
from etcdkit.server.datadir.plan import Action, Plan
from etcdkit.server.datadir.record import RepairRecord
from etcdkit.server.datadir.repairs import RepairStep
from etcdkit.server.datadir.store_id import IdFile
from etcdkit.state.members import Member
from etcdkit.storage.wal.stored_entries import StoredEntries

EMPTY, SHORT, FULL = 0, 1, 2  # the last index of a log
RIGHT, WRONG, CORRUPT, ABSENT = "right", "wrong", "corrupt", "absent"
DATA_DIR, STORE_ID = DataDir(Path("/data")), b"a" * 32
ENTRIES = [StoredEntries([Entry(2, index + 1) for index in range(count)]) for count in (EMPTY, SHORT, FULL)]


class Disk(NamedTuple):
    id: int
    log: int | None = FULL
    store: str = RIGHT
    received: str = ABSENT  # a donor's snapshot that is not installed yet
    record: RepairRecord = RepairRecord()
    has_history: bool = False  # the log can rebuild the store
    is_suspect: bool = False
    has_lost: bool = False  # it has acknowledged the write, and lacks it
    is_open: bool = False  # it has passed its start, so it may be running


class Answer(NamedTuple):
    """What a member shows to its peers."""

    log: int
    store: str = ABSENT  # while it waits for the voters
    is_copy: bool = False


KINDS = {
    "intact": {},
    "lagging": {"log": SHORT},
    "suspect": {"is_suspect": True},
    "diverged": {"store": WRONG},
    "corrupt": {"store": CORRUPT},
    "corrupt with history": {"store": CORRUPT, "has_history": True},
    "emptied": {"log": None, "store": ABSENT, "has_lost": True},  # its data may return
    "rolled back": {"log": SHORT, "has_lost": True},
    "corrupt and rolled back": {"log": SHORT, "store": CORRUPT, "has_lost": True},
}


def make_disk(member_id, kind):
    disk = Disk(member_id, **KINDS[kind])
    if "rolled back" in kind:
        return disk._replace(record=disk.record.with_loss(member_id=member_id, index=FULL))
    return disk


def list_clusters(size, faults_max):
    """Yield each mix of kinds in which the write was acknowledged and still exists, and the majority was right."""
    for faults in itertools.combinations_with_replacement(KINDS, faults_max):
        kinds = ("intact",) * (size - faults_max) + faults
        has_write = any(make_disk(1, kind).log == FULL for kind in kinds)
        if has_write and max(kinds.count("lagging"), kinds.count("diverged")) <= size // 2:
            yield kinds


def answer_of(disk):
    if disk.is_open:
        return Answer(disk.log, disk.store, disk.record.is_unconfirmed_copy(disk.id))
    is_waiting = disk.record.is_log_short(member_id=disk.id, last_index=disk.log or EMPTY)
    return Answer(disk.log or EMPTY) if is_waiting and disk.store != CORRUPT else None


def running_logs(answers):
    return [answer.log for answer in answers if answer and answer.store != ABSENT]


def history_of(answer):
    return HistoryHash((0, SHORT), int(answer.store == RIGHT)) if answer.log and answer.store != ABSENT else None


def with_record(disk, **changes):
    return disk._replace(record=replace(disk.record, **changes))


def seen_by(disk, answers, reached):
    return tuple(each if number in reached and number != disk.id else None for number, each in enumerate(answers, 1))


class Model:
    """Its checks are assertions. `answers` has one item for each member: None for a silent one, and for the asker."""

    def __init__(self, size, *, auto_join=False):
        self.ids = range(1, size + 1)
        self.quorum = size // 2 + 1
        self.auto_join = auto_join
        self.ways_out = set()
        self.steps_taken = set()
        self._members = [Member(id=each, name=f"m{each}", peer_urls=()) for each in self.ids]
        self.step = cache(self._step)
        self._find_moves = cache(self._find_moves)
        self._check_serves = cache(self._check_serves)

    # -- the shipped decisions

    def _local(self, disk):
        return LocalMember(cluster_id=1, member_id=disk.id, members=self._members)

    def _peers(self, disk, answers):
        logs = running_logs(answers)
        peers = []
        for member, answer in zip(self._members, answers, strict=True):
            if answer:
                status = Status(
                    cluster_id=1,
                    member_id=member.id,
                    last_index=answer.log,
                    applied_index=answer.log,
                    applied_term=answer.log and 2,
                    is_running=answer.store != ABSENT,
                    is_unconfirmed_copy=answer.is_copy,
                )
                can_read = len(logs) >= self.quorum and answer.log == max(logs) > EMPTY
                peers.append(PeerFacts(member=member, status=status, history=history_of(answer), can_read=can_read))
            elif member.id != disk.id:
                peers.append(PeerFacts(member=member, error="no answer"))
        return peers

    def _facts(self, disk, answers):
        facts = Facts(data_dir=DATA_DIR, database=DatabaseFacts(path=DATA_DIR.db), log=LogFacts())
        if disk.log is not None:
            id_file = IdFile(STORE_ID, has_unlogged_data=not disk.has_history)
            facts.log = LogFacts(state=State.INTACT, member_id=disk.id, id_file=id_file, entries=ENTRIES[disk.log])
        if disk.store != ABSENT:
            facts.database.state = State.CORRUPT if disk.store == CORRUPT else State.INTACT
            facts.database.store_id, facts.database.index = STORE_ID, min(SHORT, disk.log)
        if disk.received != ABSENT:
            facts.received = DatabaseFacts(path=DATA_DIR.snap, state=State.INTACT, index=SHORT)
        peers = self._peers(disk, answers)
        facts.repair = RepairFacts(
            record=disk.record,
            is_suspect=disk.is_suspect,
            may_replace=self.auto_join,
            local=self._local(disk),
            rebuild_index=0 if disk.has_history or facts.received else None,
            donors=peers,
            voters=peers,
        )
        return facts

    def _step(self, disk, answers):
        """Return the disk after each write of the member's next step; nothing if it waits, or has nothing to do."""
        if disk.is_open:
            return self._run(disk, answers)
        if disk.log is None and not disk.record.lost_id:  # a running peer knows that its ID has run before
            marked = disk._replace(record=disk.record.with_loss(member_id=disk.id, index=1))
            return [marked] if running_logs(answers) else []
        facts = self._facts(disk, answers)
        outcome = decide(facts)
        if isinstance(outcome, Plan):
            return self._open(disk, outcome)
        self.steps_taken.add(outcome.step)
        if outcome.step == RepairStep.REBUILD:
            recorded = disk._replace(record=repairs.record_rebuild(facts))
            return [recorded, recorded._replace(store=ABSENT, is_suspect=False)]
        if outcome.step == RepairStep.FETCH:
            return self._fetch(disk, facts, outcome.donor.member.id, answers)
        if outcome.step == RepairStep.REPLACE:
            return [Disk(disk.id, is_open=True)] if len(running_logs(answers)) >= self.quorum else []
        self._check_wait(disk, facts, outcome)
        return []

    def _fetch(self, disk, facts, donor_id, answers):
        donor = answers[donor_id - 1]
        recorded = disk._replace(record=repairs.record_fetch(facts, donor_id=donor_id, snapshot_index=donor.log))
        logged = recorded._replace(log=max(disk.log, donor.log), received=donor.store, has_history=False)
        moved = logged._replace(store=ABSENT, is_suspect=False)
        return [recorded, logged, moved]

    def _open(self, disk, plan):
        store = {Action.OPEN: disk.store, Action.INSTALL: disk.received, Action.CREATE: RIGHT}[plan.action]
        recorded = disk._replace(record=repairs.record_install(plan))
        made = recorded._replace(log=disk.log or EMPTY, store=store, received=ABSENT, is_suspect=False)
        made = made._replace(has_history=disk.has_history or disk.log is None)
        opened = made._replace(record=repairs.record_start(plan, disk.id, is_forced=False), is_open=True)
        return [recorded, made, with_record(opened, lost_index=0, is_rebuilding=False)]

    def _run(self, disk, answers):
        logs = [disk.log, *running_logs(answers)]
        if len(logs) < self.quorum or max(logs) == EMPTY:
            return []
        assert max(logs) == FULL, "a quorum elects a leader that lacks the acknowledged write"
        if disk.log < FULL or disk.has_lost:
            return [disk._replace(log=FULL, has_lost=False)]
        if not disk.record.is_unchecked:
            return []
        history, peers = history_of(answer_of(disk)), self._peers(disk, answers)
        verdict = peer_rules.judge(self._local(disk), disk.record.origin_id, history, peers)
        if verdict == StoreVerdict.CONFIRMED:
            assert disk.store == RIGHT, "a wrong store is confirmed, and the old one is deleted"
            return [with_record(disk, is_unchecked=False, origin_id=0)]
        return [with_record(disk, differs=True)._replace(is_open=False)] if verdict == StoreVerdict.DIFFERS else []

    # -- the checks that need more than one step

    def _check_wait(self, disk, facts, wait):
        assert wait.awaited and wait.way_out, "a wait does not explain itself"
        self.ways_out.add(wait.way_out)
        if wait.step == RepairStep.WAIT_FOR_VOTERS:
            unguarded = replace(facts, repair=replace(facts.repair, is_on=False))
            usual = replace(facts, repair=replace(facts.repair, record=replace(disk.record, lost_id=0)))
            assert self._open(disk, decide(unguarded))[-1] == self._open(disk, decide(usual))[-1], (
                "another guard is removed"
            )
        else:
            one_donor = seen_by(disk, [Answer(FULL, RIGHT)] * len(self.ids), [disk.id % len(self.ids) + 1])
            assert self.step(disk, one_donor), "a good donor does not end the wait"

    def _check_serves(self, with_data):
        for quorum in itertools.combinations(with_data, self.quorum):
            disks = {disk.id: disk._replace(is_open=False) for disk in quorum}
            for disk_id in list(disks) * 6:
                answers = [answer_of(disks[each]) if each in disks else None for each in self.ids]
                for later in self.step(disks[disk_id], seen_by(disks[disk_id], answers, disks)):
                    disks[disk_id] = later
            assert all(disk.is_open for disk in disks.values()), "a quorum has its data, and does not serve"

    # -- the search

    def _find_moves(self, disk, answers):
        subsets = itertools.product(*({None, each} for each in answers))
        return {later for subset in subsets for later in self.step(disk, subset)}

    def explore(self, starts, running=None):
        """Return all states after `starts`. With `running`, only these members act, and no data returns."""
        parents = dict.fromkeys(starts)
        queue = list(starts)
        for state in queue:
            try:
                for later in self._follow(state, running):
                    if later not in parents:
                        parents[later] = state
                        queue.append(later)
            except AssertionError as error:
                error.add_note(describe_path(state, parents))
                raise
        return queue

    def _follow(self, state, running):
        self._check_serves(tuple(disk for disk in state if disk.store == RIGHT and not disk.has_lost))
        answers = [answer_of(disk) for disk in state]
        for member_id in running or self.ids:
            disk = state[member_id - 1]
            moves = self._find_moves(disk, seen_by(disk, answers, running or self.ids))
            if disk.log is None and not running:
                moves = [*moves, Disk(member_id, record=disk.record)]
            for later in moves:
                yield (*state[: member_id - 1], later, *state[member_id:])

    def is_settled(self, state, running):
        answers = [answer_of(disk) for disk in state]
        return not any(self.step(disk, seen_by(disk, answers, running)) for disk in state if disk.id in running)


def first_state(kinds):
    return tuple(make_disk(number, kind) for number, kind in enumerate(kinds, 1))


def describe_path(state, parents):
    disks = []
    while (before := parents[state]) is not None:
        disks += set(state) - set(before)
        state = before
    return "\n".join(["from:", *map(describe, state), "steps:", *map(describe, reversed(disks))])


def describe(disk):
    fields = disk._asdict() | asdict(disk.record)
    return " ".join(f"{name}={value}" for name, value in fields.items() if value and name != "record")
