"""--behave-as on one member with real files: what `auto` follows, what is refused, and what a new version changes."""

import shutil

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.embed.settings.errors import StartError
from etcdkit.pb import membership_pb2, rpc_pb2
from etcdkit.server.bootstrap.from_snapshot import plan_restore, write_restore
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.export_data_dir import export_data_dir
from etcdkit.server.repair.rescue import rescue
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.state.v2store.user_content import has_user_content
from etcdkit.storage.schema import buckets, meta, records
from tests.support.event_loop import run, until
from tests.support.server.running_server import PEER_URL, running_server

pytestmark = pytest.mark.slow(order=5)


def start(folder, action=None, **settings):
    """Run the member once; return what `action` returns, else its own, cluster and stored version."""

    async def scenario():
        async with running_server(folder, **settings) as (server, _):
            await server.cluster.publish("one", ("http://c:1",))
            if action is not None:
                return await action(server)
            stored = server.backend.get(buckets.META, meta.STORAGE_VERSION)
            return server.settings.behave_as, server.membership.version, stored

    return run(scenario())


def v2(method, path):
    return lambda server: server.v2_keys.call(RequestV2(method=method, path=path, value="v"), recheck=always_permitted)


async def put(server):
    return (await server.service.call(kinds.PUT, rpc_pb2.PutRequest(key=b"k"))).revision


async def has_v2_content(server):
    return has_user_content(server.state.v2store)


def lower_to(version):
    async def action(server):
        await server.cluster.downgrades.enable(version, recheck=always_permitted)
        await server.cluster.versions.look()
        assert server.membership.version == f"{version}.0"

    return action


def snap_files(folder):
    return list((folder / "data/member/snap").glob("*.snap"))


def read_files(folder):
    paths = [path for pattern in ("*.wal", "*.snap", "db") for path in folder.rglob(pattern)]
    return {path: path.read_bytes()[:100_000] for path in paths}


def restore_into(target, source):
    cluster = plan_new_cluster({"default": (PEER_URL,)}, "default", "t")
    with plan_restore(source, DataDir(target / "data"), check_hash=False) as plan:
        write_restore(plan, cluster)


def test_auto_follows_each_step_up_and_down(tmp_path):
    assert start(tmp_path) == ("3.5", "3.5.0", None)
    assert not snap_files(tmp_path)
    for count, name in enumerate(("3.6", "3.7"), 1):
        expected = (name, f"{name}.0", f"{name}.0".encode())
        assert start(tmp_path, behave_as=name) == start(tmp_path) == expected
        assert len(snap_files(tmp_path)) == count

    start(tmp_path, lower_to("3.6"))
    assert export_data_dir(DataDir(tmp_path / "data"), tmp_path / "go").needed.name == "3.6"
    assert start(tmp_path, lambda server: server.cluster._downgrade_monitor.look()) is None
    assert start(tmp_path) == ("3.6", "3.6.0", b"3.6.0")
    start(tmp_path, lower_to("3.5"))
    assert start(tmp_path) == ("3.5", "3.5.0", None)


def test_a_downgrade_holds_if_the_member_died_before_its_snapshot(tmp_path):
    start(tmp_path, behave_as="3.6")
    start(tmp_path, lower_to("3.5"))
    snap_files(tmp_path)[0].unlink()

    exported = export_data_dir(DataDir(tmp_path / "data"), tmp_path / "early")
    assert (exported.needed.name, exported.of_cluster.name) == ("3.6", "3.5")
    assert start(tmp_path, behave_as="3.5") == ("3.5", "3.5.0", None)
    assert export_data_dir(DataDir(tmp_path / "data"), tmp_path / "later").needed.name == "3.5"


@pytest.mark.parametrize("behave_as", ["auto", "3.6"])
def test_a_downgrade_holds_if_the_store_lacks_even_the_higher_version(tmp_path, behave_as):
    """A new member can apply both versions before its store has saved either."""
    start(tmp_path, behave_as="3.7")
    start(tmp_path, lower_to("3.6"))
    for path in [*snap_files(tmp_path), tmp_path / "data/member/snap/db"]:
        path.unlink()

    async def rise_again(server):
        assert (server.settings.behave_as, server.membership.version) == ("3.6", "3.6.0")
        server.membership.set_downgrade("", mirror=True)
        with pytest.raises(StorageError, match=r"determined-cluster-version: 3\.7"):
            server.membership.set_version("3.7.0", mirror=True)

    start(tmp_path, rise_again, behave_as=behave_as)


def test_the_version_in_the_log_counts_before_that_of_the_store(tmp_path):
    start(tmp_path, behave_as="3.7")
    (tmp_path / "data/member/snap/db").unlink()

    assert start(tmp_path) == ("3.7", "3.7.0", b"3.7.0")


@pytest.mark.parametrize(
    ("settings", "error", "text"),
    [
        ({"behave_as": "3.6"}, StorageError, "determined-cluster-version: 3.7.*--behave-as=auto.*downgrade enable"),
        ({"enable_v2": True}, StartError, "3.7, which has no v2 API: remove --enable-v2"),
        ({"v2_deprecation": "not-yet"}, StartError, "remove --v2-deprecation=not-yet"),
    ],
)
def test_what_does_not_fit_the_data_is_refused(tmp_path, settings, error, text):
    start(tmp_path, behave_as="3.7")
    before = read_files(tmp_path)

    with pytest.raises(error, match=text):
        start(tmp_path, **settings)
    assert read_files(tmp_path) == before


def test_a_version_above_the_table_is_refused(tmp_path):
    async def rise(server):
        request = membership_pb2.ClusterVersionSetRequest(ver=b"3.8.0")
        server.service.submit(0, kinds.CLUSTER_VERSION_SET, request, request.SerializeToString(), None)
        assert "determined-cluster-version: 3.8" in str(await server.fatal)

    start(tmp_path, rise, behave_as="3.7")
    with pytest.raises(StorageError, match=r"has no version 3\.8"):
        start(tmp_path)


@pytest.mark.parametrize("snapshot_count", [1, 1000])
@pytest.mark.parametrize(("path", "named"), [("/1/_hidden", "/_hidden"), ("/2/users/ann", "users/ann")])
def test_v2_content_refuses_an_upgrade_until_it_is_removed(tmp_path, snapshot_count, path, named):
    start(tmp_path, v2("PUT", path), snapshot_count=snapshot_count)
    start(tmp_path, snapshot_count=snapshot_count)
    before = read_files(tmp_path)
    with pytest.raises(StorageError, match=f"'{named}'.*etcdctl ls.*etcdctl rm"):
        start(tmp_path, behave_as="3.6")
    assert read_files(tmp_path) == before

    async def wait_cut(server):
        await until(lambda: server.snapshots._log_compactor._storage.first_index() > removal)

    async def remove(server):
        await v2("DELETE", path)(server)
        return server.raft.applied_index

    removal = start(tmp_path, remove)
    start(tmp_path, wait_cut, behave_as="3.6")
    assert start(tmp_path)[0] == "3.6"


def test_a_leader_does_not_raise_the_version_over_v2_keys(tmp_path):
    """As after a join: the keys come when the start has been checked."""

    async def scenario():
        async with running_server(tmp_path, behave_as="3.6") as (server, _):
            await server.service.call(kinds.CLUSTER_VERSION_SET, membership_pb2.ClusterVersionSetRequest(ver=b"3.5.0"))
            await v2("PUT", "/1/a")(server)
            await server.cluster.versions.look()
            assert server.membership.version == "3.5.0"

    run(scenario())
    assert start(tmp_path, has_v2_content)


def test_the_operator_may_give_v2_keys_up(tmp_path):
    start(tmp_path, v2("PUT", "/1/a"))

    assert start(tmp_path, behave_as="3.6", v2_deprecation="write-only-skip-check")[1] == "3.6.0"
    assert not start(tmp_path, has_v2_content)


@pytest.mark.parametrize(("name", "is_stored"), [("3.5", False), ("3.6", True)])
def test_checkpoints_are_stored_from_3_6_on(tmp_path, name, is_stored):
    async def checkpoint(server):
        await server.service.call(kinds.LEASE_GRANT, rpc_pb2.LeaseGrantRequest(ID=7, TTL=600))
        server.state.lessor.checkpoint(7, 300)
        server.backend.end_batch()
        return records.decode_lease(server.backend.get(buckets.LEASE, records.encode_lease_id(7))).RemainingTTL

    assert start(tmp_path, checkpoint, behave_as=name) == (300 if is_stored else 0)


@pytest.mark.parametrize("is_from_directory", [False, True])
def test_a_restore_keeps_its_version_unless_another_is_given(tmp_path, is_from_directory):
    start(tmp_path, put, behave_as="3.7")
    source = tmp_path / "data"
    if is_from_directory:
        (source / "member/snap/db").unlink()
    else:
        export_data_dir(DataDir(source), tmp_path / "go")
        source = tmp_path / "go/member/snap/db"
    for name in ("same", "older"):
        restore_into(tmp_path / name, source)

    async def before_an_election():
        async with running_server(tmp_path / "same", elect=False) as (server, _):
            return server.membership.version

    assert run(before_an_election()) == "3.7.0", "a leader of Go's etcd proposes no version after a restore"
    assert start(tmp_path / "same") == ("3.7", "3.7.0", b"3.7.0")
    with pytest.raises(StorageError, match="lower than determined"):
        start(tmp_path / "same", behave_as="3.5")
    assert start(tmp_path / "older", behave_as="3.5") == start(tmp_path / "older") == ("3.5", "3.5.0", None)
    assert start(tmp_path / "same", put) == start(tmp_path / "older", put) == 3


def test_without_a_snap_file_the_members_come_from_the_store(tmp_path):
    async def change_members(server):
        changes = server.cluster.reconfiguration
        gone, _ = await changes.add_member(["http://127.0.0.1:1"], is_learner=True)
        await changes.remove_member(gone.id, recheck=always_permitted)
        await changes.add_member(["http://127.0.0.1:2"], is_learner=True)
        return gone.id, server.membership.get_members(), server.raft.conf_state

    async def look(server):
        assert server.recovered.is_snapshot_unsaved and server.membership.is_removed(before[0])
        return before[0], server.membership.get_members(), server.raft.conf_state

    start(tmp_path, put, behave_as="3.7", snapshot_count=1)
    before = start(tmp_path, change_members)
    for path in snap_files(tmp_path):
        path.unlink()

    with rescue(DataDir(tmp_path / "data"), tmp_path / "scratch") as rescued:
        assert (rescued.version, rescued.missing) == ("3.7.0", [])
    assert start(tmp_path, look) == before
    assert len(snap_files(tmp_path)) == 1
    assert start(tmp_path, put) == 3


def test_without_a_snap_file_a_store_ahead_of_the_log_is_refused(tmp_path):
    start(tmp_path, put, behave_as="3.7", snapshot_count=1)
    wal = tmp_path / "data/member/wal"
    shutil.copytree(wal, tmp_path / "old")
    start(tmp_path, put)
    shutil.rmtree(wal)
    (tmp_path / "old").rename(wal)
    for path in snap_files(tmp_path):
        path.unlink()

    with pytest.raises(StorageError, match="but the log ends at"):
        start(tmp_path)


def test_before_the_cluster_has_a_version_auto_keeps_that_of_the_first_start(tmp_path):
    """A member that has joined may be killed before its leader has sent anything."""

    async def scenario(**settings):
        async with running_server(tmp_path, elect=False, **settings) as (server, _):
            return server.settings.behave_as

    assert run(scenario(behave_as="3.7")) == run(scenario()) == "3.7"


def test_the_storage_version_that_a_release_has_left_does_not_count(tmp_path):
    """It restored a snapshot of 3.7 as a cluster of 3.5, of which one member has never started."""

    async def as_released(server):
        await server.service.propose_v2_put("/0/version", "3.0.0")
        await v2("PUT", "/1/a")(server)
        server.backend.put(buckets.META, meta.STORAGE_VERSION, b"3.7.0")
        server.backend.end_batch()

    start(tmp_path / "source", put)
    restore_into(tmp_path, tmp_path / "source/data")
    start(tmp_path, as_released)

    assert start(tmp_path) == ("3.5", "3.5.0", None)
    assert start(tmp_path, has_v2_content)


def test_a_rescue_keeps_v2_keys_from_a_snap_file_that_is_newer_than_the_store(tmp_path):
    member = tmp_path / "data/member"
    start(tmp_path, put, behave_as="3.6")
    shutil.copy(member / "snap/db", tmp_path / "old")
    start(tmp_path, lower_to("3.5"))
    start(tmp_path, v2("PUT", "/1/a"))
    start(tmp_path, snapshot_count=1)
    shutil.rmtree(member / "wal")
    (tmp_path / "old").rename(member / "snap/db")

    with rescue(DataDir(tmp_path / "data"), tmp_path / "scratch") as rescued:
        assert (rescued.version, rescued.v2store.find_value("/1/a")) == ("3.5.0", "v")
