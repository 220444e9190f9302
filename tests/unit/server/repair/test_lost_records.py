"""A damaged store, and a log that does not reach back to its start: only what is proven comes back."""

import re
from contextlib import closing

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.store_id import IdFile, digest_of_file, make_id
from etcdkit.server.repair.log_replay import OfflineApplier
from etcdkit.server.repair.rescue import rescue
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.checksums.blocks import checksum_of
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from tests.support.server.short_log import (
    MIDDLE,
    START,
    entry,
    failed_swap,
    look,
    put,
    replace_store_by_bolt,
    write_member,
    zero_page,
)
from tests.support.storage.stored import change_in_place, import_bolt, open_migrated, open_without_checksums
from tests.unit.server.repair.log_entries import add_member, v2


def test_lost_records_come_back_as_they_were(tmp_path):
    whole = write_member(
        tmp_path,
        entry(1, lease_grant=pb.LeaseGrantRequest(ID=7, TTL=60)),
        put(2, lease=7),
        put(MIDDLE - 2, lease=7),
        entry(MIDDLE - 1, delete_range=pb.DeleteRangeRequest(key=b"key3", range_end=b"key4")),
        entry(MIDDLE + 1, lease_revoke=pb.LeaseRevokeRequest(ID=7)),
        failed_swap(90),
    )
    zero_page(tmp_path, MIDDLE)
    records, rescued = look(tmp_path)
    assert records == whole and not rescued.missing
    assert any("made again from the log" in note for note in rescued.notes)


def test_a_later_gap_sees_what_happened_since_the_first_one(tmp_path):
    whole = write_member(
        tmp_path,
        entry(40, lease_grant=pb.LeaseGrantRequest(ID=7, TTL=60)),
        put(48, lease=7),
        entry(MIDDLE, delete_range=pb.DeleteRangeRequest(key=b"key3", range_end=b"key4")),
        entry(74, lease_revoke=pb.LeaseRevokeRequest(ID=7)),
    )
    zero_page(tmp_path, 25)
    zero_page(tmp_path, 75)
    records, rescued = look(tmp_path)
    assert records == whole and not rescued.missing


@pytest.mark.parametrize("refused", [failed_swap(MIDDLE + 1), put(MIDDLE + 1, lease=7)], ids=["compare", "lease"])
def test_a_refused_request_among_the_lost_ones_leaves_the_gap(refused, tmp_path):
    whole = write_member(tmp_path, refused)
    zero_page(tmp_path, MIDDLE)
    records, rescued = look(tmp_path)
    assert records.items() < whole.items()
    assert rescued.missing[0].startswith("keys written between revision")


def test_after_a_gap_the_replay_ends_at_the_first_compare(tmp_path):
    write_member(tmp_path, unstored=[put(101), failed_swap(102), put(103)])
    zero_page(tmp_path, 3)

    def values(records):
        return {KeyValue.FromString(stored).value[:5] for stored in records.values()}

    records, rescued = look(tmp_path)
    assert values(records) & {b"<101>", b"<103>"} == {b"<101>"}
    assert rescued.has_unapplied and rescued.missing[1].startswith("entries 102 to 103 of the log: readable")
    records, rescued = look(tmp_path, apply_uncertain=True)
    assert b"<103>" in values(records)
    assert not rescued.has_unapplied and rescued.uncertain[0].startswith("entries 102 to 103 of the log: applied")


@pytest.mark.parametrize("is_v2", [False, True])
def test_a_lost_entry_is_named_unless_the_store_shows_that_it_was_for_v3(is_v2, tmp_path):
    write_member(tmp_path, v2(60, "PUT", "/1/late", "v"), *[v2(MIDDLE, "PUT", "/1/x", f"<{MIDDLE}>")] * is_v2)
    [log] = tmp_path.glob("member/wal/*.wal")
    log.write_bytes(log.read_bytes().replace(b"<%d>" % MIDDLE, b"<..>", 1))
    _, rescued = look(tmp_path)
    assert rescued.missing == [f"writes of the v2 API after raft index {MIDDLE - 1}, if there were any"] * is_v2
    assert rescued.v2store.find_value("/1/late") == (None if is_v2 else "v")


@pytest.mark.parametrize("index", [5, MIDDLE])
def test_a_changed_byte_in_a_value_is_named_or_said_to_be_unchecked(index, tmp_path):
    write_member(
        tmp_path,
        entry(70, put=pb.PutRequest(key=b"key1", ignore_value=True)),
        failed_swap(20),
        open_store=open_without_checksums,
    )
    path = tmp_path / "member/snap/db"
    path.write_bytes(path.read_bytes().replace(b"<%d><" % index, b"<%d>!" % index))
    _, rescued = look(tmp_path)
    named = "the value of 'key10' at revision 50 is corrupt, or its key is: no request in the log wrote it"
    assert rescued.uncertain == [named] * (index == MIDDLE)
    assert any(note.startswith("values up to revision 20 cannot be compared") for note in rescued.notes)


@pytest.mark.parametrize("index", [5, MIDDLE])
def test_a_record_that_fails_its_checksum_is_named_or_made_again(index, tmp_path):
    records = write_member(tmp_path)
    path = tmp_path / "member/snap/db"
    change_in_place(path, b"<%d><" % index, b"<%d>!" % index)
    found, rescued = look(tmp_path)
    assert found == {key: value for key, value in records.items() if index == MIDDLE or b"<5>" not in value}
    assert ["among them 'key5' (1 records" in line for line in rescued.missing] == [True] * (index == 5)
    assert not rescued.uncertain


def test_a_damaged_checksum_costs_no_record(tmp_path):
    records = write_member(tmp_path)
    path = tmp_path / "member/snap/db"
    change_in_place(path, checksum_of(*min(records.items())), b"1234")
    found, rescued = look(tmp_path)
    assert found == records and not rescued.missing
    assert rescued.uncertain == ["records whose checksums are lost were taken as they are, in the buckets: key"]


def test_zeros_in_a_value_are_named_unless_the_log_has_them_too(tmp_path):
    zeros = [entry(index, put=pb.PutRequest(key=b"blob%d" % index, value=bytes(600))) for index in (5, MIDDLE)]
    write_member(tmp_path, *zeros, open_store=open_without_checksums)
    assert look(tmp_path)[1].uncertain == [
        "the value of 'blob5' at revision 6 has zeros where a lost sector would leave them"
    ]


def refused_repeat(index, *, of):
    """The put of an earlier entry, in a branch that does not run: a repeated Lock call, or a second create."""
    txn = pb.TxnRequest()
    txn.failure.add().request_put.CopyFrom(pb.PutRequest(key=b"key%d" % of, value=b"<%d>" % of * 100))
    return entry(index, txn=txn)


def test_a_repeated_put_does_not_make_older_values_suspect(tmp_path):
    """Counted from the end, the repeated put has the revision of the first one, which is before the log."""
    write_member(tmp_path, refused_repeat(START + 1, of=START - 1), failed_swap(20), open_store=open_without_checksums)
    assert not look(tmp_path)[1].uncertain


def seed_twice():
    """A program creates its keys before the log begins. Its second run changes nothing, but has one new value."""
    for index in range(1, 2 * START + 1):
        number = index % START
        key, value = b"seed%d" % number, b"refused" if index == START + 5 else b"<%d>" % number * 100
        txn = pb.TxnRequest()
        txn.compare.add(key=key, target=pb.Compare.CREATE, create_revision=0)
        txn.success.add().request_put.CopyFrom(pb.PutRequest(key=key, value=value))
        yield entry(index, txn=txn)


def test_repeated_requests_do_not_outweigh_a_checksum(tmp_path):
    write_member(tmp_path, *seed_twice(), unstored=[failed_swap(101), put(102)])
    DataDir(tmp_path).id_file.write_bytes(IdFile(make_id()).encode())
    records, rescued = look(tmp_path)
    assert not rescued.uncertain and not rescued.missing
    assert any(b"<102>" in stored for stored in records.values())


def test_a_refused_value_does_not_replace_a_lost_one(tmp_path):
    whole = write_member(tmp_path, *seed_twice())
    change_in_place(tmp_path / "member/snap/db", b"<5><", b"<5>!")
    records, rescued = look(tmp_path)
    assert records == {key: value for key, value in whole.items() if b"<5>" not in value}
    assert "among them 'seed5'" in rescued.missing[0]


def test_a_checksum_from_a_migration_does_not_reject_the_right_value(tmp_path):
    whole = write_member(tmp_path, open_store=open_without_checksums)
    change_in_place(tmp_path / "member/snap/db", b"<70><", b"<70>!")
    open_migrated(tmp_path / "member").close()
    change_in_place(tmp_path / "member/snap/db", b"<70>!", b"<70>?")
    assert look(tmp_path)[0] == whole


def test_a_value_that_differs_from_the_checksum_of_a_migration_is_named(tmp_path):
    write_member(tmp_path, *seed_twice(), open_store=open_without_checksums)
    open_migrated(tmp_path / "member").close()
    change_in_place(tmp_path / "member/snap/db", b"<5><", b"<5>!")
    [doubt] = look(tmp_path)[1].uncertain
    assert doubt.endswith("among them 'seed5': made again from the log, but a checksum differs")


@pytest.mark.parametrize("has_id_file", [False, True])
@pytest.mark.parametrize("has_source", [False, True])
def test_a_checksum_from_an_import_does_not_hide_a_changed_byte(has_source, has_id_file, tmp_path):
    write_member(tmp_path, unstored=[failed_swap(101), put(102)])
    data_dir = DataDir(tmp_path)
    replace_store_by_bolt(data_dir)
    change_in_place(data_dir.db, b"<70><", b"<70>!")
    if has_id_file:
        data_dir.id_file.write_bytes(IdFile(make_id(), digest_of_file(data_dir.db)).encode())
    if has_source:
        data_dir.imported_db.hardlink_to(data_dir.db)
    import_bolt(data_dir.db, tmp_path / "member")
    _, rescued = look(tmp_path)
    [doubt] = rescued.uncertain
    assert doubt.startswith("the value of 'key30' at revision 71 is corrupt")
    assert rescued.has_unapplied != has_source


@pytest.mark.parametrize(("corrupt", "lost"), [([5], [5]), ([20, 40], [40]), ([5, 70], [5, 70])])
def test_refused_requests_do_not_favour_the_older_state(corrupt, lost, tmp_path):
    whole = write_member(tmp_path, failed_swap(41), failed_swap(MIDDLE + 1), commit_at=MIDDLE)
    for index in corrupt:
        change_in_place(tmp_path / "member/snap/db", b"<%d><" % index, b"<%d>!" % index)
    records, _ = look(tmp_path)
    assert records == {key: value for key, value in whole.items() if not any(b"<%d>" % each in value for each in lost)}


def test_the_older_state_is_taken_if_only_its_gap_can_be_filled(tmp_path):
    write_member(tmp_path, entry(100, compaction=pb.CompactionRequest(revision=90)), commit_at=99)
    change_in_place(tmp_path / "member/snap/db", b"<70><", b"<70>!")
    records, rescued = look(tmp_path)
    assert any(b"<70>" * 100 in stored for stored in records.values()) and not rescued.missing


def test_the_older_state_does_not_bring_back_a_corrupt_record(tmp_path):
    whole = write_member(tmp_path, failed_swap(MIDDLE + 1), commit_at=MIDDLE)
    path = tmp_path / "member/snap/db"
    change_in_place(path, b"<5><", b"<5>!")
    # Only in the older block, the checksum of its last record has no successor.
    last, successor = (re.escape(checksum_of(*item)) for item in sorted(whole.items())[MIDDLE - 1 : MIDDLE + 1])
    content, count = re.subn(b"%b(?!%b)" % (last, successor), b"1234", path.read_bytes())
    assert count
    path.write_bytes(content)
    change_in_place(path, b"\n\x04key3\x10\x04\x18\x04", bytes(10))  # or the older state would look whole
    assert look(tmp_path)[0].items() < whole.items()


def test_repeated_requests_after_an_import_do_not_make_its_values_suspect(tmp_path):
    seeds = list(seed_twice())
    write_member(tmp_path, *seeds)
    with closing(Backend.open(tmp_path / "source")) as backend:
        replay = OfflineApplier(backend)
        for each in seeds[:START]:
            replay.apply(each)
    with StoreReader(tmp_path / "source/snap/db") as reader:
        rewrite_bolt(reader, DataDir(tmp_path).imported_db, {})
    assert not look(tmp_path)[1].uncertain


def add_role(index):
    return entry(index, auth_role_add=pb.AuthRoleAddRequest(name=b"auditor"))


def test_later_keys_do_not_outweigh_a_lost_role(tmp_path):
    write_member(tmp_path, add_role(MIDDLE + 1), failed_swap(MIDDLE + 2), commit_at=MIDDLE)
    change_in_place(tmp_path / "member/snap/db", b"<5><", b"<5>!")
    change_in_place(tmp_path / "member/snap/db", b"\n\x07auditor", b"\n\x07auditoR")
    with rescue(DataDir(tmp_path), tmp_path / "scratch") as rescued:
        assert [name for items in rescued.database.iterate(b"authRoles") for name, _ in items] == [b"auditor"]
        assert rescued.has_unapplied and not rescued.uncertain


def test_a_loss_in_access_control_is_explained(tmp_path):
    write_member(tmp_path, add_role(1))
    change_in_place(tmp_path / "member/snap/db", b"\n\x07auditor", b"\n\x07auditoR")
    assert look(tmp_path)[1].uncertain == ["access control: it may be off, or have older passwords and permissions"]


def test_of_two_states_that_give_the_same_keys_the_one_with_more_entries_is_taken(tmp_path):
    """The older state stops at the swap, before the role."""
    write_member(tmp_path, failed_swap(99), add_role(100), commit_at=98)
    change_in_place(tmp_path / "member/snap/db", b"<5><", b"<5>!")
    with rescue(DataDir(tmp_path), tmp_path / "scratch") as rescued:
        assert [name for items in rescued.database.iterate(b"authRoles") for name, _ in items] == [b"auditor"]


def test_of_two_states_that_give_the_same_entries_the_one_with_its_members_is_taken(tmp_path):
    write_member(tmp_path, add_member(1, 0xABCDEF1), add_member(99, 2), add_role(100), commit_at=98)
    path = tmp_path / "member/snap/db"
    change_in_place(path, b"<5><", b"<5>!")
    change_in_place(path, b"127.0.0.1:2", b"127.0.0.1:3")
    _, rescued = look(tmp_path)
    assert [text[:12] for text in rescued.missing] == ["keys written"]
    assert rescued.notes[0].endswith("up to raft index 98")


def test_imported_values_that_the_log_does_not_reach_are_said_to_be_unchecked(tmp_path):
    write_member(tmp_path)
    data_dir = DataDir(tmp_path)
    replace_store_by_bolt(data_dir)
    change_in_place(data_dir.db, b"<5><", b"<5>!")
    data_dir.id_file.write_bytes(IdFile(make_id(), digest_of_file(data_dir.db)).encode())
    import_bolt(data_dir.db, data_dir.member)
    _, rescued = look(tmp_path)
    assert not rescued.is_verified and rescued.notes[-3].startswith("values up to revision 11 cannot be compared")
    assert rescued.notes[-2].startswith("records may have been written without checksums")
    assert rescued.notes[-1].startswith("users, roles and leases may have been written without checksums")
