"""Brings together all that is left of a stopped member: its database and the entries of its log.

    database whole                      it, and the entries after it
    database damaged or lost            an older whole state of it, and the entries after that, if none is missing
    neither                             what the pages still hold, then what the log still has of the lost keys, then
                                        the entries after it

The directory is only read. What had to be built is in a scratch directory, which is removed at the end. `missing` names
what could not be brought back; without it, everything that the member had acknowledged is there.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import ENTRY_NORMAL
from etcdkit.server.repair.data_dir import DataDir
from etcdkit.server.repair.database_state import DatabaseState, find_states
from etcdkit.server.repair.log_remains import LogRemains, read_remains
from etcdkit.server.repair.log_replay import changes_keys, replay, replay_v2
from etcdkit.server.repair.log_snapshot import find_snapshot
from etcdkit.server.repair.lost_writes import restore_lost_writes
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets


@dataclass(slots=True)
class Rescued:
    """The state of the member, as far as it is left."""

    database: StoreReader | BoltReader
    v2store: V2Store
    notes: list[str] = field(default_factory=list)  # what it was made of
    missing: list[str] = field(default_factory=list)


@contextmanager
def rescue(data_dir: DataDir, scratch: Path) -> Iterator[Rescued]:
    """Yield the member's state. `scratch` must not exist. Raise StorageError if a member uses the directory."""
    with ExitStack() as stack:
        stack.enter_context(data_dir.lock())
        stack.callback(shutil.rmtree, scratch, ignore_errors=True)
        log = read_remains(os.fspath(data_dir.wal))
        states: list[DatabaseState] = []
        for state in find_states(data_dir):
            states.append(state)
            if state.is_openable:
                break
        if not states and not log.entries:
            raise StorageError(f"{data_dir.path} is not the data directory of a member: it has neither keys nor a log")
        work = _Work(data_dir, log, states)
        database = work.open_database(scratch)
        stack.callback(database.close)
        yield Rescued(database, work.read_v2(), work.notes, work.missing)


class _Work:
    """One rescue."""

    def __init__(self, data_dir: DataDir, log: LogRemains, states: list[DatabaseState]) -> None:
        self.notes: list[str] = []
        self.missing: list[str] = []
        self._data_dir = data_dir
        self._log = log
        self._states = states
        self.notes += [f"damaged log: {fault}" for fault in log.faults]

    def read_v2(self) -> V2Store:
        """Return the v2 store: the newest snapshot, and the entries after it."""
        store = V2Store()
        snapshot = find_snapshot(self._data_dir, self._log.snapshots if self._log.entries else None)
        if not snapshot.is_empty():
            store.recovery(snapshot.data)
        replay_v2(self._log.entries_after(snapshot.index), store)
        return store

    def open_database(self, scratch: Path) -> StoreReader | BoltReader:
        """Return the database: that of the member if it has everything, else one that is built."""
        base = self._choose()
        entries = self._log.entries_after(base.index)
        if base.is_openable and not any(map(changes_keys, entries)) and (entries or not base.unfinished):
            try:
                reader = self._data_dir.open_database()
            except StorageError as error:  # what surrounds the file is damaged
                self.notes.append(str(error))
            else:
                self.notes.append(f"the database is whole, up to raft index {base.index}")
                self._name_missing_entries(base)
                return reader
        backend = Backend.open(scratch)
        try:
            self._build(base, backend)
        finally:
            backend.close()
        return StoreReader(scratch / "store")

    def _choose(self) -> DatabaseState:
        """Return the state to begin with."""
        states = [*self._states]
        if self._begins_with_nothing():
            states.append(DatabaseState(name="the beginning of the log", read=lambda take: None))
        newest = max((state.index for state in states), default=0)
        # Every entry makes one revision at most.
        revision = max((state.revision for state in states), default=0)
        complete = [
            state
            for state in states
            if state.is_whole
            and self._log.reaches_from(state.index) >= newest
            and state.revision + len(self._log.entries_after(state.index)) + 1 >= revision
        ]
        if complete:
            return max(complete, key=lambda state: state.index)
        return max(states, key=lambda state: state.revision, default=DatabaseState(name="", read=lambda take: None))

    def _begins_with_nothing(self) -> bool:
        """Return whether the log has everything since the member's first start.

        A restored member has a database before its first entry. Its log records a snapshot after the entries that name
        the members.
        """
        entries = self._log.entries
        if not entries or entries[0].index != 1:
            return False
        first_request = next((entry.index for entry in entries if entry.type == ENTRY_NORMAL), entries[-1].index + 1)
        return not any(0 < index < first_request for _, index in self._log.snapshots)

    def _build(self, base: DatabaseState, backend: Backend) -> None:
        base.copy_to(backend)
        self.notes.append(f"keys from {base.name or 'the log alone'}, up to raft index {base.index}")
        if not base.is_whole:
            self._fill_gaps(base, backend)
        self._name_missing_entries(base)
        if base.unfinished and not self._log.entries_after(base.index):
            for item in base.unfinished:
                backend.put(*item)
            backend.end_batch()
            self.notes.append(f"{len(base.unfinished)} records of a commit that a crash interrupted")
        result = replay(self._log.entries_after(base.index), backend, is_complete=not self.missing)
        if result.applied:
            self.notes.append(
                f"{result.applied} later requests from the log, up to raft index {self._log.entries[-1].index}"
            )
        self.missing += [f"entry {index} of the log, which cannot be read" for index in result.unreadable]
        if result.without_lease:
            self.missing.append(f"the leases of {result.without_lease} keys, which stay without one")

    def _fill_gaps(self, base: DatabaseState, backend: Backend) -> None:
        count = "an unknown number of" if base.missing_records is None else f"{base.missing_records}"
        changed = restore_lost_writes([e for e in self._log.entries if e.index <= base.index], backend, base.gaps)
        if changed:
            self.notes.append(f"{changed} keys were lost in the database, and were written again from the log")
        for gap in base.gaps:
            if gap.bucket == buckets.KEY:
                self.missing.append(f"{gap} ({count} records in all), unless the log had them")
            else:
                self.missing.append(str(gap))

    def _name_missing_entries(self, base: DatabaseState) -> None:
        """Name the entries between the database and the log, and those within the log."""
        log = self._log
        index = base.index
        for entry in log.entries_after(index):
            if entry.index > index + 1:
                self.missing.append(_name_entries(index + 1, entry.index - 1))
            index = entry.index
        if index < log.commit:
            self.missing.append(_name_entries(index + 1, log.commit))
        elif log.is_end_damaged or not log.entries or log.entries[-1].index < base.index:
            self.missing.append(f"what was written after raft index {index}, if anything: the log is damaged or lost")


def _name_entries(first: int, last: int) -> str:
    return f"entry {last} of the log" if first == last else f"entries {first} to {last} of the log"
