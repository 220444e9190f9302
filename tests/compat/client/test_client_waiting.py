"""Waits of both clients with a password, in an outage, beside a member that hangs, and after a restore.

Leases are long, and most clients have no timeout: a wait that misses its reason to go on never ends.
"""

import asyncio
import re
import shutil
import time
import urllib.request

import pytest

from etcdkit import Client, LeaseLost, NotSent, OutcomeUnknown, PermissionDenied, Restored, Unreachable
from etcdkit.client.aio.registration import AsyncRegistrationHold
from etcdkit.client.core.watch import SILENCE_SECONDS, Phase
from etcdkit.client.sync.registration import RegistrationHold
from etcdkit.testing import EtcdCluster, EtcdServer
from tests.support.client_halves import HALVES, beside, block, done, enter, leave, until_count
from tests.support.patience import PATIENCE_SECONDS, until, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

TTL = 600
ROOT = {"user": "root", "password": "secret"}


@pytest.fixture(params=HALVES)
def half(request):
    return HALVES[request.param]


def metric(member, pattern):
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics") as answer:
        return sum(map(float, re.findall(rf"^{pattern} (\S+)$", answer.read().decode(), re.MULTILINE)))


def logins(server):
    return metric(server, 'grpc_server_started_total{.*"Authenticate".*')


def watchers(member):
    return metric(member, "etcd_debugging_mvcc_watcher_total")


def run(scenario, client):
    async def whole():
        try:
            await asyncio.wait_for(scenario(client), PATIENCE_SECONDS)
        finally:
            await done(client.close())

    asyncio.run(whole())


async def take(client):
    async with block(client.queue("jobs", ttl=TTL).take()) as job:
        return job.text


async def pass_lock(client):
    async with block(client.lock("lock", ttl=TTL)):
        return True


def test_one_login_serves_all_and_outlasts_callers_that_give_up(half):
    async def scenario(client):
        await done(client.rpc.connected(None))
        with pytest.raises(NotSent):
            await done(client.count(timeout=0.01))
        await until(lambda: client._login.token is not None)
        async with block(client.watch("a")), block(client.lease(TTL)) as lease:
            await done(client.renew_lease(lease))
            await asyncio.gather(*(beside(client, pass_lock(client)) for _ in range(3)))
        assert logins(server) - before == 1

    with EtcdServer(root_password="secret", flags=["--bcrypt-cost=12"]) as server:
        before = logins(server)
        run(scenario, half(server.endpoint, timeout=None, **ROOT))


@pytest.mark.parametrize("program", ["ours", "real"])
def test_a_watch_whose_token_is_void_logs_in_again(half, program):
    async def scenario(client):
        await done(client.auth.change_password("root", "secret"))
        before = logins(server)
        async with block(client.watch("a")) as changes:
            await done(client.put("a", "1"))
            assert (await done(changes.read())).kv.text == "1"
        assert logins(server) - before == 1

    executable = "" if program == "ours" else str(reference_binary("etcd"))
    with EtcdServer(executable=executable, root_password="secret") as server:
        run(scenario, half(server.endpoint, timeout=None, **ROOT))


def test_a_timeout_holds_in_an_outage_and_the_place_is_removed_later(half):
    async def scenario(client):
        async def acquire():
            return await done(client.lock("lock", ttl=TTL).acquire(timeout=3))

        async with block(client.lock("lock", ttl=TTL)):
            waiting, began_at = beside(client, acquire()), time.monotonic()
            await until(lambda: watchers(server) == 2 or waiting.done())
            server.pause()
            assert await waiting is False
            with pytest.raises(Unreachable):
                await enter(client.queue("jobs").take(timeout=0))
            assert time.monotonic() - began_at < TTL / 10
            server.resume()
            await until_count(client, "lock/", 1)

    with EtcdServer() as server:
        run(scenario, half(server.endpoint, timeout=None))


def test_a_write_that_was_sent_is_told_from_one_that_was_not(half):
    async def scenario(client):
        await done(client.count())
        server.pause()
        with pytest.raises(OutcomeUnknown, match="may have been carried out"):
            await done(client.put("a", "1", timeout=0.5))
        server.kill()
        for call in (client.put, lambda key, text, timeout: client.update(key, str, timeout=timeout)):
            with pytest.raises(NotSent):
                await done(client.get("a", timeout=0.2))
            with pytest.raises(NotSent):
                await done(call("a", "1", timeout=0.2))

    with EtcdServer() as server:
        run(scenario, half(server.endpoint, timeout=None))


def test_a_timeout_inside_an_old_member_is_a_timeout():
    """Without a leader, etcd 3.5.1 gives a write up after some seconds, with the code Unknown."""
    with (
        EtcdCluster(executable=str(reference_binary("etcd"))) as cluster,
        Client(cluster.members[0].endpoint, timeout=PATIENCE_SECONDS) as client,
    ):
        for member in cluster.members[1:]:
            member.kill()
        wait_until(lambda: not client.maintenance.status().leader_id, "the leader is lost")
        with pytest.raises(OutcomeUnknown, match="no answer in time"):
            client.put("a", "1")


@pytest.mark.parametrize("is_ours", [True, False])
def test_a_login_and_a_write_pass_a_member_that_is_cut_off(is_ours, monkeypatch):
    monkeypatch.setattr("etcdkit.client.rpc.health.Health.stagger_seconds", lambda *_: PATIENCE_SECONDS)
    executable = "" if is_ours else str(reference_binary("etcd"))
    with EtcdCluster(executable=executable, root_password="secret") as cluster:
        leader = cluster.leader()
        cut = next(member for member in cluster.members if member is not leader)
        cut.cut()
        wait_until(lambda: not metric(cut, "etcd_server_has_leader"), "it has no leader")
        for endpoints in ([cut.endpoint, leader.endpoint], [leader.endpoint, cut.endpoint]):
            with Client(endpoints, timeout=PATIENCE_SECONDS, **ROOT) as client:
                client.put("a", "1")
                version = client.get("a").version
        assert version == 2


def test_all_go_on_beside_a_member_that_hangs(half, monkeypatch):
    """Without pings, and with all streams and connections at that member."""
    monkeypatch.setattr("etcdkit.client.options.PING_SECONDS", 1e6)

    async def scenario(client):
        with Client([member.endpoint for member in others], timeout=PATIENCE_SECONDS) as other:
            holder = other.lock("lock", ttl=TTL).__enter__()
            other.queue("held").put("job")
            with monkeypatch.context() as patch:
                patch.setattr("etcdkit.client.rpc.health.Health.stagger_seconds", lambda *_: PATIENCE_SECONDS)
                patch.setattr("etcdkit.client.rpc.rotation.Rotation.next", lambda *_: 0)
                job = await enter(client.queue("held", ttl=TTL).take())
                changes, mirror = await enter(client.watch("c/a")), await enter(client.mirror("c/"))
                waiting = [beside(client, wait(client)) for wait in (take, pass_lock)]
                await until(lambda: watchers(hung) == 5)
                hung.pause()
            other.put("c/a", "new")
            other.queue("jobs").put("new")
            holder.release()
            await leave(job)
            assert other.count("held/") == 0
            assert (await done(changes.read())).kv.text == "new"
            assert await asyncio.gather(*waiting) == ["new", True]
            await until(lambda: "a" in mirror and mirror.error is None)
            await leave(mirror)

    with EtcdCluster() as cluster:
        leader = cluster.leader()
        hung, *others = sorted(cluster.members, key=lambda member: member is leader)
        run(scenario, half([member.endpoint for member in (hung, *others)], timeout=None))


def test_a_registration_passes_a_member_that_hangs_after_the_grant(half, monkeypatch):
    hold = RegistrationHold if half is Client else AsyncRegistrationHold
    write_key = hold._take

    def hang_and_write_key(*arguments):
        hung.pause()
        return write_key(*arguments)

    async def scenario(client):
        async with block(client.register("web", "here", ttl=TTL)):
            hung.resume()
            found = await done(client.get("web"))
            assert (found.text, found.version) == ("here", 1)

    with EtcdCluster() as cluster, monkeypatch.context() as patch:
        leader = cluster.leader()
        hung, *others = sorted(cluster.members, key=lambda member: member is leader)
        patch.setattr("etcdkit.client.rpc.health.Health.stagger_seconds", lambda *_: PATIENCE_SECONDS)
        patch.setattr("etcdkit.client.rpc.rotation.Rotation.next", lambda *_: 0)
        patch.setattr(hold, "_take", hang_and_write_key)
        run(scenario, half([member.endpoint for member in (hung, *others)], timeout=PATIENCE_SECONDS))


def test_a_user_who_may_only_write_can_register(half):
    async def scenario(client):
        async with block(client.register("web", "here", ttl=TTL)):
            assert root.get("web").text == "here"

    with EtcdServer(root_password="secret") as server, server.client(timeout=PATIENCE_SECONDS) as root:
        root.auth.add_user("app", "secret")
        root.auth.add_role("app")
        root.auth.grant("app", "WRITE", "web")
        root.auth.grant_role("app", "app")
        run(scenario, half(server.endpoint, timeout=PATIENCE_SECONDS, user="app", password="secret"))


def test_waits_read_again_and_a_watch_raises_if_the_cluster_goes_back(half):
    async def scenario(client):
        for _ in range(20):
            await done(client.put("other", ""))
        async with block(client.watch("a")) as changes:
            waiting = beside(client, take(client))
            await until(lambda: watchers(server) == 2)
            server.member.clear()
            server.start()
            with Client(server.endpoint, timeout=PATIENCE_SECONDS) as other:
                other.queue("jobs").put("new")
            assert await waiting == "new"
            for _ in range(2):
                with pytest.raises(Restored):
                    await done(changes.read())

    with EtcdServer() as server:
        run(scenario, half(server.endpoint, timeout=None))


def back_up(server, folder):
    """Return a function that takes the server back to its present data."""
    server.pause()
    shutil.copytree(server.member._data_directory, folder / "backup")
    server.resume()

    def restore():
        server.member.clear()
        shutil.copytree(folder / "backup", server.member._data_directory, dirs_exist_ok=True)
        server.start()

    return restore


def test_a_restore_brings_back_no_lost_holder_and_no_old_value(half, tmp_path):
    async def scenario(client):
        async def has_new_values():
            leader, service = await done(client.election("it").leader()), await done(client.get("web"))
            return leader.text == service.text == "new"

        old, new = await enter(client.lock("lock", ttl=TTL)), client.lock("lock", ttl=TTL)
        fence, waiting = old.is_held, beside(client, enter(new))
        await until_count(client, "lock/", 2)
        async with (
            block(client.register("web", "old", ttl=TTL)) as registration,
            block(client.election("it").campaign("old", ttl=TTL)) as leadership,
        ):
            restore = back_up(server, tmp_path)
            await done(registration.update("new"))
            await done(leadership.proclaim("new"))
            await leave(old)
            assert await waiting
            restore()
            await until(has_new_values)
            assert await done(client.count("lock/")) == 2
            await until(new.lost.is_set)
            for condition in (fence, old.is_held, new.is_held):
                assert not await done(client.txn().when(condition).commit())
            assert await done(client.txn().when(leadership.is_held).commit())
        with pytest.raises(LeaseLost):
            await leave(new)

    with EtcdServer() as server:
        run(scenario, half(server.endpoint, timeout=None))


def test_an_idle_client_logs_in_again_after_a_restore_of_gos_etcd(half, tmp_path):
    async def scenario(client):
        restore = back_up(server, tmp_path)
        with Client(server.endpoint, timeout=PATIENCE_SECONDS, **ROOT) as other:
            for _ in range(50):
                other.put("a", "1")
        assert await done(client.count()) == 1
        await asyncio.to_thread(restore)
        assert await done(client.count()) == 0

    with EtcdServer(executable=str(reference_binary("etcd")), root_password="secret") as server:
        run(scenario, half(server.endpoint, timeout=PATIENCE_SECONDS, **ROOT))


def test_a_watch_without_permission_raises_permission_denied(half):
    async def scenario(client):
        with pytest.raises(PermissionDenied):
            async with block(client.watch("a")) as changes:
                await done(changes.read())

    with EtcdServer(root_password="secret") as server:
        with Client(server.endpoint, timeout=PATIENCE_SECONDS, **ROOT) as root:
            root.auth.add_user("app", "secret")
        run(scenario, half(server.endpoint, timeout=None, user="app", password="secret"))


def test_a_quiet_watch_survives_a_compaction_and_a_restart(half, monkeypatch):
    monkeypatch.setattr("etcdkit.client.core.watch.SILENCE_SECONDS", SILENCE_SECONDS | {Phase.OPEN: 0.05})

    async def scenario(client):
        async def has_followed():
            with pytest.raises(TimeoutError):
                await done(changes.read(0.1))
            return changes.revision == revision

        async with block(client.watch("a")) as changes:
            for _ in range(3):
                revision = await done(client.put("other", ""))
            await done(client.maintenance.compact(revision, physical=True))
            await until(has_followed)
            server.kill()
            server.start()
            with Client(server.endpoint, timeout=PATIENCE_SECONDS) as other:
                other.put("a", "1")
            assert (await done(changes.read())).kv.text == "1"

    with EtcdServer() as server:
        run(scenario, half(server.endpoint, timeout=None))
