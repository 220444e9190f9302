"""The rescue after damage to the files of random histories.

It invents nothing, names all that it lacks, keeps what the files prove, and calls no intact value corrupt.

ETCDKIT_RESCUE_SEEDS is the number of seeds (`make step ARGS=rescue-model`). Each history is damaged in several ways.
"""

import os
import re
import shutil
from random import Random

import pytest

from etcdkit.admin.advice import report_of
from etcdkit.base.invariant import StorageError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair import findings
from etcdkit.server.repair.rescue import rescue
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone
from tests.model import bolt_damage
from tests.support.faults import member_damage
from tests.support.faults.member_damage import Damage
from tests.support.faults.member_history import (
    CHANGED_KEY,
    FIRST_ROLE,
    LAST_ROLE,
    SPOILED_KEY,
    History,
    Origin,
    corrupt,
    read_v2,
)

pytestmark = pytest.mark.slow

SEEDS = int(os.environ.get("ETCDKIT_RESCUE_SEEDS", "10"))
# 213: a suspect ends the replay after the imported file, so the damaged store gives more.
FAILED_SEEDS = {213}
# 152: the name of the bucket `members` is corrupt, so the file seems to have only removed members.
FAILED_BOLT_SEEDS = {152}
DAMAGES_IF_CALM = [
    member_damage.damage_at_random,
    member_damage.damage_a_value,
    member_damage.damage_a_repeated_value,
    member_damage.damage_a_spoiled_value,
    member_damage.damage_a_role,
    member_damage.damage_older_checksums,
]
DAMAGES_OTHERWISE = [*[member_damage.damage_at_random] * 6, member_damage.damage_a_value]
NEWEST = 1 << 60


def revisions_around(gap):
    """Return the revisions that the report names for a gap."""
    first = decode_revision(gap.after)[0] if gap.after else 1
    return range(first, decode_revision(gap.before)[0] + 1 if gap.before else NEWEST)


class Outcome:
    """The result of a rescue, and what its report says."""

    def __init__(self, rescued):
        self.report = report_of(rescued)
        self.v2 = read_v2(rescued.v2store)
        self.buckets = {
            name: dict(item for items in rescued.database.iterate(name.encode()) for item in items)
            for name in ("key", "lease", "auth", "authRoles", "meta")
        }
        self.records = [
            (decode_revision(record)[0], KeyValue.FromString(stored), is_tombstone(record))
            for record, stored in self.buckets["key"].items()
        ]
        names = (meta.SCHEDULED_COMPACT_REVISION, meta.FINISHED_COMPACT_REVISION)
        self.compacted = max(int.from_bytes(self.buckets["meta"].get(name, b"")[:8], "big") for name in names)
        newest = {kv.key: None if is_deleted else kv for _, kv, is_deleted in self.records}
        self.keys = {key: kv for key, kv in newest.items() if kv is not None}

        def each_of(*kinds):
            return [each for each in rescued.findings if isinstance(each, kinds)]

        self.key_gaps = [revisions_around(each.gap) for each in each_of(findings.LostKeys)]
        self.doubtful_gaps = [revisions_around(each.gap) for each in each_of(findings.DoubtfulRefill)]
        self.suspects = {each.revision for each in each_of(findings.SuspectValue)}
        self.contradicted = {each.revision for each in each_of(findings.ContradictedValue)}
        self.unchecked_until = max((each.revision for each in each_of(findings.UncheckedValues)), default=0)
        self.lost_buckets = {buckets.NAMES[each.gap.bucket].decode() for each in each_of(findings.LostItems)}
        self.lacks_key_checksums = any(buckets.KEY in each.affected for each in each_of(findings.LostChecksums))
        self.has_unchecked_records = bool(each_of(findings.UncheckedRecords))
        self.lacks_start = bool(each_of(findings.LostRestoredKeys))
        self.lacks_v2_start = bool(each_of(findings.LostRestoredV2Keys))
        self.doubts_access_control = bool(each_of(findings.DoubtfulAccessControl))
        self.has_unfinished_commit = bool(each_of(findings.UnfinishedCommit))
        self.first_uncommitted = next((each.entries.first for each in each_of(findings.UncommittedEntries)), None)
        ends = [NEWEST, *(each.index for each in each_of(findings.LostEnd, findings.AbruptEnd))]
        lacking = [each.entries.first for each in each_of(findings.LostEntries, findings.UnappliedEntries)]
        # The last entry that the report claims to have.
        self.index = min(ends + [first - 1 for first in lacking])
        self.v2_index = min(ends + [each.index for each in each_of(findings.LostV2Writes, findings.FurtherLearner)])

    def list_corrupt(self, history, damage):
        """Return the revisions whose value has a changed byte."""
        wrong = {*damage.values.values(), history.spoiled_value and corrupt(history.spoiled_value)}
        return [revision for revision, kv, _ in self.records if kv.value in wrong]


def check_nothing_is_invented(history, damage, outcome):
    changes = history.model.changes
    written = {change for revision in changes for change in revision}
    corrupt_revisions = outcome.list_corrupt(history, damage)
    for revision, kv, is_deleted in outcome.records:
        change = (kv.key, None if is_deleted else kv.value)
        if is_named(revision, outcome) or (is_deleted and outcome.key_gaps and revision > history.stored_revision):
            continue
        if revision in corrupt_revisions:
            # Without a sign of the import, only the log can show it, and only if it is aligned with the store's end.
            has_sign = history.has_source or (history.has_id_file and "log lost" not in damage.in_log)
            is_aligned = damage.is_exact and history.stored_revision not in damage.values
            is_untraceable = (
                history.origin == Origin.IMPORTED and kv.key == SPOILED_KEY and not (has_sign or is_aligned)
            )
            assert revision <= outcome.unchecked_until or is_untraceable, revision
        elif change == (CHANGED_KEY, b"refused"):
            assert history.origin == Origin.OLD or outcome.lacks_key_checksums
        else:
            assert change in written, revision
            if revision <= history.stored_revision and not outcome.key_gaps:
                assert change in changes[revision]


def check_each_revision_has_a_record(outcome):
    """Or the report names it. Only a compaction removes records."""
    if "meta" in outcome.lost_buckets:
        return
    expected = max(1, outcome.compacted) + 1
    for revision, _, _ in outcome.records:
        if revision > expected:
            assert any(expected in gap and revision - 1 in gap for gap in outcome.key_gaps), expected
        expected = max(expected, revision + 1)


def is_named(revision, outcome):
    return revision in outcome.suspects or any(revision in gap for gap in outcome.doubtful_gaps)


def check_differences_are_named(history, damage, outcome):
    model, last_index = history.model, len(history.moments) - 1
    moment = history.moments[min(outcome.index, last_index)]
    expected = model.history[moment.revision]
    is_ahead = outcome.has_unfinished_commit or "meta" in outcome.lost_buckets
    judged = outcome.list_corrupt(history, damage)  # by `check_nothing_is_invented`
    for key in sorted({key for changes in model.changes for key, _ in changes}):
        kv, item = outcome.keys.get(key), expected.get(key)
        if kv and (is_named(kv.mod_revision, outcome) or kv.mod_revision in judged or kv.value == b"refused"):
            continue
        if not outcome.key_gaps and not is_ahead:
            assert (kv and (key, kv.value, kv.create_revision, kv.mod_revision, kv.version)) == item
            continue
        revisions = [at for at, changes in enumerate(model.changes) if key in dict(changes)]
        last = max((at for at in revisions if at <= moment.revision), default=0)
        allowed = [item and item[1]] + [dict(model.changes[at])[key] for at in revisions if is_ahead and at > last]
        in_gaps = [at for at in revisions if (at == last or is_ahead) and any(at in gap for gap in outcome.key_gaps)]
        assert (kv and kv.value) in allowed or in_gaps, key
    if "lease" not in outcome.lost_buckets and not is_ahead:
        assert {int.from_bytes(key, "big") for key in outcome.buckets["lease"]} == moment.leases
    if not outcome.doubts_access_control and not is_ahead:
        auth = outcome.buckets["auth"]
        assert (
            auth.get(b"authEnabled") == b"\1",
            int.from_bytes(auth.get(b"authRevision", b"\1"), "big"),
        ) == moment.auth
        assert outcome.buckets["authRoles"].keys() & {FIRST_ROLE, LAST_ROLE} == moment.roles


def check_no_false_alarm(history, damage, outcome):
    """Repeats may cause one only if nothing contradicts them: no checksum, no second file, and no later put."""
    stored_index = history.index_of(history.stored_revision)
    refused = max((index for index in history.refused if index <= stored_index), default=0)
    has_later_put = any(history.log_start < index < refused for index in history.unique_puts)
    has_checksums = history.origin == Origin.NEW and history.has_id_file
    # The same repeats would contradict a file that was imported after them.
    has_older_source = history.has_source and history.index_of(history.converted_revision) <= history.log_start
    if has_checksums or has_older_source or has_later_put:
        assert outcome.contradicted <= set(outcome.list_corrupt(history, damage))


def is_proven_by_log(history, revision):
    """Return whether the log has two puts on each side of a record and its neighbours, and no refusal among them."""
    index, stored_index = history.index_of(revision), history.index_of(history.stored_revision)
    earlier = [each for each in history.unique_puts if history.log_start < each < history.index_of(revision - 1)][-2:]
    later = [each for each in history.unique_puts if index < each <= stored_index][:2]
    if len(earlier + later) < 4 or any(earlier[0] < each < later[1] for each in history.refused):
        return False
    # The state before the last commit must have them, too, if only that one has the revisions before them.
    older_end = next(index for index, moment in enumerate(history.moments) if LAST_ROLE in moment.roles)
    compacted = history.compacted_before_last_commit if later[1] < older_end else history.model.compacted
    return history.moments[earlier[0]].revision > compacted


def check_nothing_is_given_up(history, damage, outcome):
    """The log is whole, and the store has checksums."""
    if history.is_calm and len(damage.values) == 1 and not damage.role:
        [revision] = damage.values
        is_spoiled = history.model.changes[revision][0][0] == SPOILED_KEY
        # A store does not note up to which revision it was imported, so such a checksum counts.
        if is_proven_by_log(history, revision) and not (is_spoiled and history.origin == Origin.IMPORTED):
            # After a compaction, only the older state can be filled. A suspect may end the replay from there.
            is_compacted = history.model.compacted != history.compacted_before_last_commit
            assert not outcome.key_gaps or (is_compacted and outcome.suspects)
    if damage.role == LAST_ROLE:  # the state before the last commit has whole roles
        assert not outcome.doubts_access_control
    if not damage.role:
        intact = set(range(max(2, history.model.compacted + 1), history.stored_revision + 1)) - damage.values.keys()
        assert intact <= {revision for revision, _, _ in outcome.records}


def look(data_dir, damage=None):
    """Return the outcome of a rescue; None if nothing is left."""
    try:
        with rescue(DataDir(data_dir), data_dir.with_name("scratch")) as rescued:
            return Outcome(rescued)
    except StorageError as error:
        assert "neither keys nor a log" in str(error) and damage and damage.in_store and damage.in_log
        return None


def check(history, damage, outcome):
    print(damage, outcome.report, sep="\n")
    assert ("Nothing is missing" in outcome.report) != bool(re.search("MISSING|UNCERTAIN|not noticed", outcome.report))
    if uncommitted := [revision for revision, kv, _ in outcome.records if kv.value == b"never committed"]:
        assert min(uncommitted) > history.moments[outcome.first_uncommitted - 1].revision
        return
    check_nothing_is_invented(history, damage, outcome)
    check_each_revision_has_a_record(outcome)
    lacks_restored_keys = outcome.lacks_start or (history.origin == Origin.RESTORED and not outcome.index)
    if not lacks_restored_keys:
        check_differences_are_named(history, damage, outcome)
    if not outcome.lacks_v2_start:
        assert outcome.v2 == history.moments[min(outcome.v2_index, len(history.moments) - 1)].v2
    if damage.is_exact:
        check_no_false_alarm(history, damage, outcome)
    if damage.is_exact and damage.values and history.origin != Origin.OLD:
        check_nothing_is_given_up(history, damage, outcome)
    if (history.has_whole_log and not damage.in_log) or (damage == Damage() and not outcome.suspects):
        assert "MISSING" not in outcome.report and not outcome.suspects
    if history.has_whole_log and damage.is_exact:
        assert not outcome.list_corrupt(history, damage)


def make_cases(seed, folder):
    """Yield a history, a directory with its files, and the damage in them. The first one has none."""
    random, origins = Random(seed), list(Origin)
    history = History(folder / "whole/member", random, origins[seed % len(origins)], is_calm=seed % 2 == 1)
    yield history, folder / "whole", Damage()
    for number, inflict in enumerate(DAMAGES_IF_CALM if history.is_calm else DAMAGES_OTHERWISE):
        copy = shutil.copytree(folder / "whole", folder / f"copy{number}")
        yield history, copy, inflict(history, copy / "member", random)


@pytest.mark.parametrize("seed", sorted({*range(SEEDS), *FAILED_SEEDS}))
def test_a_rescue_gives_what_the_member_had_or_names_the_difference(seed, tmp_path):
    for history, data_dir, damage in make_cases(seed, tmp_path / "cases"):
        if outcome := look(data_dir, damage):
            check(history, damage, outcome)
    shutil.rmtree(tmp_path / "cases")


def check_bolt(history, whole, damage, outcome):
    """`whole` is the outcome without the damage. Only a log from the first start shows a change within an item."""
    print(damage, outcome.report, sep="\n")
    check_each_revision_has_a_record(outcome)
    records = outcome.buckets["key"]
    lost = {decode_revision(name)[0] for name, stored in whole.buckets["key"].items() if records.get(name) != stored}
    lost = {revision for revision in lost if revision > whole.compacted}
    differing = {key for key in {*outcome.keys, *whole.keys} if outcome.keys.get(key) != whole.keys.get(key)}
    if outcome.has_unchecked_records:  # as in any store without checksums, a refused repeat can fill a gap
        repeats = {at for at, kv, _ in outcome.records if (kv.key, kv.value) == (CHANGED_KEY, b"refused")}
        lost -= repeats
        differing -= {key for key, kv in outcome.keys.items() if kv.mod_revision in repeats}
    is_right = not lost and not differing and outcome.compacted <= whole.compacted
    is_named = "MISSING" in outcome.report
    if history.has_whole_log:
        assert is_right and (not is_named or damage.bucket == b"meta")  # its index may show a longer log
    elif damage.bucket:
        assert is_right or is_named or outcome.has_unchecked_records
    elif not is_named:
        assert is_right and outcome.buckets["lease"] == whole.buckets["lease"] and outcome.v2 == whole.v2
    elif outcome.key_gaps and not outcome.lost_buckets:  # all that is outside of the gaps is there
        assert all(each > history.stored_revision or any(each in gap for gap in outcome.key_gaps) for each in lost)


@pytest.mark.parametrize("seed", sorted({*range(SEEDS), *FAILED_BOLT_SEEDS}))
def test_a_rescue_from_a_damaged_bbolt_file(seed, tmp_path):
    random, source = Random(seed), tmp_path / "cases/whole"
    history = History(source / "member", random, Origin.NEW, is_calm=seed % 3 == 0)
    whole = look(source)
    bolt_damage.convert_to_bolt(DataDir(source))
    history.origin = Origin.OLD  # it has no checksums
    undamaged = look(source)
    check(history, Damage(), undamaged)
    assert "differs" not in undamaged.report and undamaged.has_unchecked_records != history.has_whole_log
    for number, inflict in enumerate(bolt_damage.DAMAGES):
        copy = shutil.copytree(source, tmp_path / f"cases/copy{number}")
        check_bolt(history, whole, inflict(DataDir(copy), random), look(copy))
    shutil.rmtree(tmp_path / "cases")
