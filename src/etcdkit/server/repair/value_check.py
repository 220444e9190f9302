"""Compares the values of a database with the log. That also finds damage that is older than a store's checksums.

A record that the entries in the log made must have the key and the value of one of their puts. These are all records if
the log reaches back to an empty database. Otherwise they are those after a put that is followed by exactly as many
revisions as entries that may write (see `log_alignment`).

A record from before the log can fit that count by chance, if a request in the log repeats its key and value. So a put
counts only if all later puts fit, too. Even that is no proof, so it does not outweigh a record's checksum.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.repair.database_state import DatabaseState, Suspect, digest_of
from etcdkit.server.repair.log_alignment import may_write
from etcdkit.server.repair.log_remains import LogRemains
from etcdkit.server.repair.log_replay import find_v3_request, puts_of
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone

_DIFFERS: Final = "is corrupt, or its key is: no request in the log wrote it"


class _Puts:
    """The puts of the entries that lead to a state of a database, back to the first one that is lost."""

    def __init__(self, log: LogRemains, state: DatabaseState) -> None:
        self.after_index = state.index
        self.after_revision = state.revision  # if none of the entries was refused
        # By the digest of a put: its revision if no later entry was refused. 0 if the put is there twice.
        self.revisions: dict[bytes, int] = {}
        self.keys_without_value: set[bytes] = set()
        for entry in reversed(log.entries.select(lambda index: index <= state.index)):
            if entry.index != self.after_index or entry.index in log.unverified:
                break
            try:
                proposal = find_v3_request(entry)
            except InvariantError:
                break
            for put in puts_of(proposal) if proposal else ():
                digest = digest_of(put.key, put.value)
                self.revisions[digest] = 0 if digest in self.revisions else self.after_revision
                if put.ignore_value:
                    self.keys_without_value.add(put.key)
            self.after_index -= 1
            self.after_revision -= may_write(proposal)


def check_values(state: DatabaseState, log: LogRemains, *, is_from_nothing: bool, maybe_imported: bool = False) -> None:
    """Correct `state.suspects` by what the log confirms or contradicts, and set `state.compared_after`."""
    state.compared_after = state.revision
    if state.index > log.settled and (log.is_end_damaged or log.is_end_abrupt):
        return  # the lost records may have replaced the last entries
    puts = _Puts(log, state)
    if not puts.revisions:
        return
    state.suspects = [each for each in state.suspects if each.digest not in puts.revisions]
    # More revisions than entries that may write show a restore, even if the log has no sign of it.
    is_complete = is_from_nothing and puts.after_index == 0 and puts.after_revision <= 1 and not log.faults
    if is_complete:
        state.compared_after = 1
    unknown: list[Suspect] = []
    aligned: list[int] = []
    misaligned: list[int] = []

    def take(bucket: Bucket, record: bytes, stored: bytes) -> None:
        if bucket != buckets.KEY or not stored or is_tombstone(record):
            return
        revision = decode_revision(record)[0]
        if revision <= puts.after_revision:
            return
        kv = KeyValue.FromString(stored)
        digest = digest_of(kv.key, kv.value)
        expected = puts.revisions.get(digest)
        if expected == revision:
            aligned.append(revision)
        elif kv.key in puts.keys_without_value:
            return
        elif expected is None:
            unknown.append(Suspect(kv.key, revision, digest, _DIFFERS))
        elif expected:
            misaligned.append(revision)

    state.read(take)
    last_misaligned = max(misaligned, default=0)
    if trusted := [revision for revision in aligned if revision > last_misaligned]:
        state.compared_after = min(state.compared_after, min(trusted) - 1)
    # An import gives a checksum also to a corrupt record, and does not note its last revision.
    if not is_complete and not maybe_imported and buckets.KEY not in state.unverified:
        unknown = [each for each in unknown if each.revision <= state.trusted_after]
    named = {suspect.revision for suspect in state.suspects}
    state.suspects += [each for each in unknown if each.revision > state.compared_after and each.revision not in named]


def clear_confirmed(state: DatabaseState, other: DatabaseState) -> None:
    """Remove the suspects that another file has, too. Binary values are no reason to prefer an older copy."""
    if not state.suspects or other.name == state.name:
        return
    unconfirmed = {(each.revision, each.digest): each for each in state.suspects}

    def take(bucket: Bucket, record: bytes, stored: bytes) -> None:
        if bucket == buckets.KEY:
            with suppress(DecodeError):
                kv = KeyValue.FromString(stored)
                unconfirmed.pop((kv.mod_revision, digest_of(kv.key, kv.value)), None)

    other.read(take)
    # A file that differs from its own part of the log is no witness: it has passed its corruption on.
    passed_on = {each for each in other.suspects if each.reason == _DIFFERS}
    state.inherited_suspects += [each for each in state.suspects if each in passed_on]
    state.suspects = list(unconfirmed.values())
