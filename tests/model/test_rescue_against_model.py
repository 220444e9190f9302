"""The rescue after random damage to the files of random histories: it invents nothing, and names all that it lacks.

ETCDKIT_RESCUE_SEEDS is the number of seeds (`make rescue-model`). Each history is damaged in several ways.

Two kinds of damage leave no trace and are not made: other bytes than zeros inside a value that the
log does not reach back to, and zeros from the end of a record to the end of the log.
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
from etcdkit.server.repair.rescue import rescue
from etcdkit.storage.backend.pages.page_file import BRANCH, LEAF, PageFile, kind_of, read_free_pages
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone
from tests.model.member_history import KEYS, History, read_v2

SEEDS = int(os.environ.get("ETCDKIT_RESCUE_SEEDS", "8"))
DAMAGES_PER_SEED = 6
SECTOR = 512


def overwrite(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def damage_store(member, random):
    paths = list(member.glob("snap/db"))
    kind = random.choice(["page", "page", "page", "noise", "sector", "sector", "meta", "cut", "lost"])
    if not paths or kind == "lost":
        (member / "snap/db").unlink(missing_ok=True)
        return "store lost"
    file = PageFile(paths[0])
    free = (file.roots and read_free_pages(file, file.roots[0])) or set()
    pages = [number for number in range(2, file.count_pages()) if number not in free]
    if kind == "noise":
        pages = [number for number in pages if kind_of(file.read_page(number)) in (BRANCH, LEAF)]
    file.close()
    size = file.page_bytes
    offset = size * (random.randrange(2) if kind == "meta" or not pages else random.choice(pages))
    if kind == "cut":
        os.truncate(paths[0], offset)
    elif kind == "sector":
        offset += random.randrange(0, size, SECTOR)
        overwrite(paths[0], offset, bytes(SECTOR))
    else:
        overwrite(paths[0], offset, random.randbytes(size) if kind == "noise" else bytes(size))
    return f"store: {kind} at {offset}"


def damage_log(member, random):
    segments = [path for path in sorted(member.glob("wal/*.wal")) if path.read_bytes().strip(b"\0")]
    kind = random.choice(["bit", "bit", "sector", "sector", "noise", "cut", "segment", "snapshot", "lost"])
    if not segments or kind == "lost":
        shutil.rmtree(member / "wal", ignore_errors=True)
        return "log lost"
    if kind == "snapshot":
        for path in sorted(member.glob("snap/*.snap"))[-1:]:
            overwrite(path, 20, random.randbytes(30))
        return "snapshot garbled"
    path = random.choice([*segments, segments[-1]])
    content = path.read_bytes().rstrip(b"\0")
    offset = random.randrange(len(content))
    if kind == "segment":
        path.unlink()
    elif kind == "cut":
        os.truncate(path, offset)
    elif kind == "bit":
        overwrite(path, offset, bytes([content[offset] ^ 1 << random.randrange(8)]))
    elif kind == "sector" and offset // SECTOR < (len(content) - 1) // SECTOR:
        overwrite(path, offset // SECTOR * SECTOR, bytes(SECTOR))
    else:
        overwrite(path, offset, random.randbytes(100))
    return f"log: {kind} at {offset} of {path.name}"


class Outcome:
    """The result of a rescue, and what its report says."""

    def __init__(self, rescued):
        self.report = report_of(rescued)
        self.v2 = read_v2(rescued.v2store)
        self.buckets = {
            name: dict(item for items in rescued.database.iterate(name.encode()) for item in items)
            for name in ("key", "lease", "auth")
        }
        self.records = [
            (decode_revision(record)[0], KeyValue.FromString(stored), is_tombstone(record))
            for record, stored in self.buckets["key"].items()
        ]
        newest = {kv.key: None if is_deleted else kv for _, kv, is_deleted in self.records}
        self.keys = {key: kv for key, kv in newest.items() if kv is not None}
        gaps = re.findall(r"MISSING: keys written between revision (\d+) and (\d+|the newest)", self.report)
        self.key_gaps = [range(int(first), int(last) + 1 if last.isdigit() else 1 << 60) for first, last in gaps]
        self.suspects = {key.encode() for key in re.findall(r"UNCERTAIN: the value of '(.*)' at", self.report)}

    def numbers(self, pattern):
        return [int(number) for number in re.findall(pattern, self.report)]

    def exact_index(self, last_index):
        """Return the last entry that the report claims to have."""
        lacking = self.numbers(r"MISSING: entr(?:y|ies) (\d+)")
        return min(
            last_index, *(index - 1 for index in lacking), *self.numbers(r"written after raft index (\d+)"), 1 << 60
        )


def check_nothing_is_invented(history, outcome):
    changes = history.model.changes
    written = {change for revision in changes for change in revision}
    for revision, kv, is_deleted in outcome.records:
        change = (kv.key, None if is_deleted else kv.value)
        if kv.key in outcome.suspects or (is_deleted and outcome.key_gaps and revision > history.stored_revision):
            continue
        assert change in written, revision
        if revision <= history.stored_revision and not outcome.key_gaps:
            assert change in changes[revision]


def check_differences_are_named(history, outcome):
    model, last_index = history.model, len(history.moments) - 1
    moment = history.moments[outcome.exact_index(last_index)]
    expected = model.history[moment.revision]
    is_ahead = "a commit that a crash interrupted" in outcome.report or "bucket meta" in outcome.report
    for key in set(KEYS) - outcome.suspects:
        kv, item = outcome.keys.get(key), expected.get(key)
        if not outcome.key_gaps and not is_ahead:
            assert (kv and (key, kv.value, kv.create_revision, kv.mod_revision, kv.version)) == item
            continue
        revisions = [at for at, changes in enumerate(model.changes) if key in dict(changes)]
        last = max((at for at in revisions if at <= moment.revision), default=0)
        allowed = [item and item[1]] + [dict(model.changes[at])[key] for at in revisions if is_ahead and at > last]
        in_gaps = [at for at in revisions if (at == last or is_ahead) and any(at in gap for gap in outcome.key_gaps)]
        assert (kv and kv.value) in allowed or in_gaps, key
    if "bucket lease" not in outcome.report and not is_ahead:
        assert {int.from_bytes(key, "big") for key in outcome.buckets["lease"]} == moment.leases
    if "bucket auth" not in outcome.report and not is_ahead:
        auth = outcome.buckets["auth"]
        assert (
            auth.get(b"authEnabled") == b"\1",
            int.from_bytes(auth.get(b"authRevision", b"\1"), "big"),
        ) == moment.auth
    v2_index = min(last_index, *outcome.numbers(r"(?:v2 API|written) after raft index (\d+)"), 1 << 60)
    assert outcome.v2 == history.moments[v2_index].v2


def check(history, data_dir, damages):
    try:
        with rescue(DataDir(data_dir), data_dir.with_name("scratch")) as rescued:
            outcome = Outcome(rescued)
    except StorageError as error:
        assert "neither keys nor a log" in str(error) and len(damages) > 1
        return None
    print(damages, outcome.report, sep="\n")
    assert ("Nothing is missing" in outcome.report) != bool(re.search("MISSING|UNCERTAIN|not noticed", outcome.report))
    if any(kv.value == b"never committed" for _, kv, _ in outcome.records) or "taken as committed" in outcome.report:
        [first] = outcome.numbers(r"UNCERTAIN: entr(?:y|ies) (\d+).*taken as committed")
        if any(kv.value == b"never committed" for _, kv, _ in outcome.records):
            assert all(
                at > history.moments[first - 1].revision for at, kv, _ in outcome.records if b"never" in kv.value
            )
            return outcome
    check_nothing_is_invented(history, outcome)
    check_differences_are_named(history, outcome)
    return outcome


@pytest.mark.parametrize("seed", range(SEEDS))
def test_a_rescue_gives_what_the_member_had_or_names_the_difference(seed, tmp_path):
    random = Random(seed)
    history = History(tmp_path / "whole/member", random)
    whole = check(history, tmp_path / "whole", [])
    assert "MISSING" not in whole.report and not whole.suspects
    has_whole_log = any((tmp_path / "whole/member/wal").glob("0000000000000000-*"))

    for _ in range(DAMAGES_PER_SEED):
        copy = tmp_path / "copy"
        shutil.copytree(tmp_path / "whole", copy)
        store_count, log_count = random.choice([(1, 0), (1, 0), (2, 0), (0, 1), (0, 2), (1, 1), (1, 1), (3, 3)])
        damages = [
            inflict(copy / "member", random) for inflict in [damage_store] * store_count + [damage_log] * log_count
        ]
        outcome = check(history, copy, damages)
        if has_whole_log and not log_count:
            assert "MISSING" not in outcome.report and not outcome.suspects
        shutil.rmtree(copy)
    if has_whole_log:
        stored = [kv.value for at, kv, _ in whole.records if kv.value and at <= history.stored_revision]
        value = random.choice(stored)
        path = (tmp_path / "whole") / "member/snap/db"
        path.write_bytes(path.read_bytes().replace(value, value[:-1] + b"!"))
        assert check(history, tmp_path / "whole", ["a changed byte"]).keys == whole.keys
    shutil.rmtree(tmp_path / "whole")
