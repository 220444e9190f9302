"""From files to a member: what a crash during the first start leaves, and files that do not belong together."""

import dataclasses
import shutil
from pathlib import Path

import pytest

from etcdkit.base.ids import compute_cluster_id, compute_member_id
from etcdkit.base.invariant import StorageError
from etcdkit.pb import etcdserver_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, ConfState, Entry, HardState, Snapshot
from etcdkit.server.bootstrap.join_cluster import ExistingCluster
from etcdkit.server.bootstrap.recover import Recovered, check_backend, commit_applied, recover
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.state.members import Member as ClusterMember
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.wal import Wal
from tests.support.event_loop import run
from tests.support.server.forcing import force_recovered
from tests.support.server.member_on_disk import IDENTITY, open_member

MEMBER_ID = compute_member_id(IDENTITY.initial_advertise_peer_urls, IDENTITY.initial_cluster_token)


def folders_in(directory: Path) -> DataDir:
    return DataDir(directory, directory / "member" / "wal")


def create_log(directory: Path, *, cluster_id: int | None = None) -> Wal:
    """A log as the first start makes it, before it writes anything into it."""
    folders_in(directory).make()
    cluster_id = compute_cluster_id([MEMBER_ID]) if cluster_id is None else cluster_id
    metadata = etcdserver_pb2.Metadata(NodeID=MEMBER_ID, ClusterID=cluster_id).SerializeToString()
    return Wal.create(str(folders_in(directory).wal), metadata)


def recover_and_close(directory: Path) -> Recovered:
    recovered = recover(plan_start(folders_in(directory)), IDENTITY)
    recovered.wal.close()
    return recovered


def test_a_new_member_and_its_restart_are_the_same(tmp_path: Path) -> None:
    new, again = recover_and_close(tmp_path), recover_and_close(tmp_path)

    assert (new.is_new, again.is_new) == (True, False)
    assert (new.member_id, new.cluster_id) == (again.member_id, again.cluster_id) == (MEMBER_ID, again.cluster_id)
    assert (new.entries, new.hard_state) == (again.entries, again.hard_state)


@pytest.mark.parametrize("has_entry", [False, True], ids=["before the entry", "before the term"])
def test_a_start_cut_off_before_its_first_record_is_begun_again(tmp_path: Path, has_entry: bool) -> None:
    expected = recover_and_close(tmp_path / "whole")
    wal = create_log(tmp_path)
    if has_entry:
        wal.persist(wal.encode(list(expected.entries), None))
    wal.close()

    for _ in range(2):
        recovered = recover_and_close(tmp_path)
        assert (recovered.entries, recovered.hard_state) == (expected.entries, expected.hard_state)


def test_the_member_of_a_start_that_was_cut_off_leads(tmp_path: Path) -> None:
    create_log(tmp_path).close()

    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            assert member.raft.is_leader

    run(scenario())


def test_a_member_that_has_joined_and_heard_nothing_yet_waits_on(tmp_path: Path) -> None:
    existing_cluster = ExistingCluster(
        member_id=5, cluster_id=7, members=(ClusterMember(id=5, peer_urls=()),), remotes=()
    )
    identity = dataclasses.replace(IDENTITY, existing_cluster=existing_cluster, is_new_cluster=False)
    new = recover(plan_start(folders_in(tmp_path)), identity)
    new.wal.close()
    assert (new.is_new, new.members, new.is_alone) == (True, existing_cluster.members, False)

    # Whatever the flags say by now.
    for again in (IDENTITY, dataclasses.replace(IDENTITY, is_new_cluster=False)):
        recovered = recover(plan_start(folders_in(tmp_path)), again)
        recovered.wal.close()
        assert (recovered.member_id, recovered.cluster_id, recovered.is_new) == (5, 7, False)
        assert (recovered.entries, recovered.hard_state, recovered.is_alone) == ([], HardState(), False)


def test_a_founder_that_lost_its_data_and_joined_again_does_not_found(tmp_path: Path) -> None:
    create_log(tmp_path).close()

    recovered = recover(plan_start(folders_in(tmp_path)), dataclasses.replace(IDENTITY, is_new_cluster=False))
    recovered.wal.close()

    assert recovered.entries == []


THREE = {name: (f"http://127.0.0.1:2348{name}",) for name in "123"}
IDENTITY_OF_THREE = dataclasses.replace(
    IDENTITY, name="1", initial_advertise_peer_urls=THREE["1"], initial_cluster=THREE
)


@pytest.mark.parametrize("is_drawn", [False, True])
@pytest.mark.parametrize("entry_count", range(4))
def test_a_founding_of_three_that_was_cut_off_is_begun_again(tmp_path: Path, entry_count: int, is_drawn: bool) -> None:
    new_cluster = IDENTITY_OF_THREE.new_cluster()
    if is_drawn:
        new_cluster = dataclasses.replace(new_cluster, cluster_id=new_cluster.draw_id(7 << 40))
    folders = folders_in(tmp_path)
    folders.make()
    metadata = etcdserver_pb2.Metadata(NodeID=new_cluster.member_id, ClusterID=new_cluster.cluster_id)
    wal = Wal.create(str(folders.wal), metadata.SerializeToString())
    wal.persist(wal.encode(new_cluster.entries()[:entry_count], None))
    wal.close()

    for _ in range(2):
        recovered = recover(plan_start(folders), IDENTITY_OF_THREE)
        recovered.wal.close()
        assert (recovered.entries, recovered.hard_state) == (new_cluster.entries(), HardState(1, 0, 3))


def test_one_of_three_is_not_alone_until_it_is_forced(tmp_path: Path) -> None:
    folders = folders_in(tmp_path)
    new = recover(plan_start(folders), IDENTITY_OF_THREE)
    new.wal.close()
    assert (new.is_alone, [member.name for member in new.members]) == (
        False,
        [member.name for member in IDENTITY_OF_THREE.new_cluster().members],
    )

    forced = recover(plan_start(folders), IDENTITY_OF_THREE)
    force_recovered(forced, tmp_path / "store")
    forced.wal.close()
    again = recover(plan_start(folders), IDENTITY_OF_THREE)
    again.wal.close()

    assert (forced.is_alone, forced.is_forced, len(forced.entries)) == (True, True, 5)
    assert (again.entries, again.hard_state, again.is_alone) == (forced.entries, forced.hard_state, True)


def test_to_force_is_nothing_to_a_member_that_is_alone(tmp_path: Path) -> None:
    new = recover_and_close(tmp_path)

    forced = recover(plan_start(folders_in(tmp_path)), IDENTITY)
    force_recovered(forced, tmp_path / "store")
    forced.wal.close()

    assert (forced.entries, forced.hard_state, forced.is_alone) == (new.entries, new.hard_state, True)


def test_an_unfinished_log_with_entries_of_others_is_not_completed(tmp_path: Path) -> None:
    wal = create_log(tmp_path)
    wal.persist(wal.encode([Entry(1, 1, ENTRY_NORMAL, b"?")], None))
    wal.close()

    with pytest.raises(StorageError, match="cut off"):
        recover_and_close(tmp_path)


def test_a_store_that_is_ahead_of_the_log_is_refused(tmp_path: Path) -> None:
    """Its next entries would be taken for applied already, and never be."""
    recover_and_close(tmp_path)
    backend = Backend.open(folders_in(tmp_path).member)
    backend.end_entry(5, 1)
    backend.close()

    with pytest.raises(StorageError, match="applied index 5, but the log ends at index 1"):
        recover_and_close(tmp_path)
    shutil.rmtree(folders_in(tmp_path).wal)
    with pytest.raises(StorageError, match="has no log"):
        recover_and_close(tmp_path)


def test_a_store_that_is_behind_the_snapshot_is_refused(tmp_path: Path) -> None:
    recovered = recover_and_close(tmp_path)
    recovered.snapshot.index = 9
    recovered.entries = []
    backend = Backend.open(folders_in(tmp_path).member)

    try:
        with pytest.raises(StorageError, match="applied index 0, but the log continues only indexes 9"):
            check_backend(recovered, backend)
    finally:
        backend.close()


def test_what_was_applied_counts_as_committed() -> None:
    assert commit_applied(HardState(3, 2, 5), 7) == HardState(3, 2, 7)
    assert commit_applied(HardState(3, 2, 5), 4) == HardState(3, 2, 5)
    assert commit_applied(HardState(), 0).is_empty()


def test_a_second_start_touches_nothing_of_the_member_that_runs(tmp_path: Path) -> None:
    """The files of a snapshot in the making look like what a crash leaves."""
    recover_and_close(tmp_path)
    running = recover(plan_start(folders_in(tmp_path)), IDENTITY)
    in_the_making = folders_in(tmp_path).snap / "0000000000000001-0000000000000001.snap.tmp"
    in_the_making.touch()

    with pytest.raises(StorageError, match="locked"):
        recover_and_close(tmp_path)

    assert in_the_making.exists()
    running.wal.close()
    recover_and_close(tmp_path)
    assert not in_the_making.exists()


def test_a_term_is_what_ends_the_founding(tmp_path: Path) -> None:
    """Once the log has one, it is taken as it is."""
    wal = create_log(tmp_path, cluster_id=7)
    wal.persist(wal.encode([Entry(1, 1, ENTRY_NORMAL, b"?")], HardState(1, 0, 1)))
    wal.close()

    assert recover_and_close(tmp_path).cluster_id == 7


# -- raft's log in memory


def test_raft_starts_with_the_recovered_log(tmp_path: Path) -> None:
    recovered = recover_and_close(tmp_path)
    recovered.snapshot = Snapshot(b"", 40, 3, ConfState([MEMBER_ID]))
    recovered.hard_state = HardState(3, 0, 40)
    recovered.entries = [Entry(3, 41), Entry(3, 42)]
    storage = recovered.make_raft_storage()

    assert (storage.first_index(), storage.last_index(), storage.term(40)) == (41, 42, 3)
    hard_state, conf_state = storage.initial_state()
    assert (hard_state.commit, conf_state.voters) == (40, [MEMBER_ID])


def test_raft_s_log_of_a_new_member_adds_its_cluster_s_members(tmp_path: Path) -> None:
    recovered = recover_and_close(tmp_path)
    storage = recovered.make_raft_storage()

    assert (storage.first_index(), storage.last_index()) == (1, len(recovered.entries))
