"""The Python client, both halves, on a member of ours and on the real etcd 3.5.1."""

import asyncio
import os
import re
import threading
import urllib.request
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from etcdkit import (
    AsyncClient,
    Client,
    Compacted,
    EtcdError,
    Unreachable,
    admin,
    delete,
    exists,
    get,
    missing,
    mod,
    put,
    value,
    version,
)
from tests.support.harness import EtcdProcess, free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", params=["ours", "real"])
def server(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    binary = ours_binary("etcd") if request.param == "ours" else reference_binary("etcd")
    with start_etcd(tmp_path_factory.mktemp("client"), binary=binary) as running:
        yield running


@pytest.fixture
def client(server: EtcdProcess, request: pytest.FixtureRequest) -> Iterator[Client]:
    """A client with a namespace of the test's own."""
    with Client(server.endpoint, namespace=f"{request.node.name}/", timeout=PATIENCE_SECONDS) as made:
        yield made


def run(server: EtcdProcess, test: Callable[[AsyncClient], Awaitable[None]]) -> None:
    """Run a test of the asynchronous client."""

    async def scenario() -> None:
        async with AsyncClient(server.endpoint, namespace=f"{test.__qualname__}/", timeout=PATIENCE_SECONDS) as client:
            await test(client)

    asyncio.run(scenario())


def watcher_count(server: EtcdProcess) -> int:
    with urllib.request.urlopen(f"{server.client_url}/metrics") as answer:
        lines = answer.read().decode().splitlines()
    return int(next(line.split()[1] for line in lines if line.startswith("etcd_debugging_mvcc_watcher_total")))


# -- keys


def test_keys(client: Client) -> None:
    first = client.put("a", "1")
    found = client.get("a")
    assert found is not None and (found.name, found.text, found.mod_revision) == ("a", "1", first)
    assert client.put_new("a", "2") is None
    second = client.replace(found, b"2")
    assert second is not None and second > first
    assert client.replace(found, "3") is None
    old = client.get(b"a", revision=first)
    assert old is not None and old.value == b"1"
    assert (client.get("b"), client.delete("b"), client.delete("a")) == (None, False, True)


def test_a_scan_reads_pages_at_one_revision(client: Client) -> None:
    for number in range(5):
        client.put(f"k{number}", str(number))
    names = []
    for found in client.scan("k", page=2):
        names.append(found.name)
        client.delete_prefix("k")
    assert names == ["k0", "k1", "k2", "k3", "k4"]
    assert (client.count(), client.get("k0")) == (0, None)


def test_a_transaction(client: Client) -> None:
    revision = client.put("a", "1")
    moved = client.txn().when(mod("a") == revision, value("a") == "1", missing("b")).then(put("b", "1"), delete("a"))
    result = moved.commit()
    assert result and result.results == [None, 1] and result.revision == revision + 1
    refused = client.txn().when(exists("a")).then(put("c", "1")).otherwise(get("b"), get("a"), get(prefix="")).commit()
    b = client.get("b")
    assert not refused and refused.results == [b, None, [b]]
    assert client.txn().when(version("b") > 0, version("b") < 2, value("b") != "x").commit()
    with pytest.raises(TypeError, match="checked by the cluster"):
        assert mod("a") == 7


# -- watches


def test_a_watch_misses_nothing_from_its_beginning_on(client: Client) -> None:
    revision = client.put("a", "1")
    with client.watch(prefix="", previous=True) as now, client.watch("a", since=revision) as earlier:
        client.put("a", "2")
        client.delete("a")
        changed, deleted = now.read(), now.read()
        assert (changed.kv.text, changed.previous and changed.previous.text) == ("2", "1")
        assert deleted.is_delete and deleted.kv.name == "a" and deleted.kv.mod_revision == revision + 2
        assert [earlier.read().kv.value for _ in range(3)] == [b"1", b"2", b""]
        with pytest.raises(TimeoutError):
            now.read(0.01)


def test_a_watch_tells_what_was_compacted(client: Client) -> None:
    first = client.put("a", "1")
    client.maintenance.compact(client.put("a", "2"), physical=True)
    with client.watch("a", since=first) as events, pytest.raises(Compacted) as caught:
        events.read()
    assert caught.value.revision == first + 1
    with pytest.raises(Compacted):
        client.get("a", revision=first)


def test_watches_that_were_left_end_at_the_server(server: EtcdProcess, client: Client) -> None:
    revision = client.put("a", "1")

    def leave_by_return() -> bytes:
        for event in client.watch("a", since=revision):
            return event.kv.value
        return b""

    assert leave_by_return() == b"1"

    async def leave(asynchronous: AsyncClient) -> None:
        revision = await asynchronous.put("a", "1")
        async for _ in asynchronous.watch("a", since=revision):
            break

        async def follow() -> None:
            async with asynchronous.watch("a") as events:
                begun.set()
                await events.read()

        begun = asyncio.Event()
        following = asyncio.create_task(follow())
        await begun.wait()
        following.cancel()
        await asyncio.wait({following})
        while watcher_count(server):
            await asyncio.sleep(0.01)

    run(server, leave)


def test_threads_share_a_watch(server: EtcdProcess, client: Client) -> None:
    """One thread makes it, another reads it, and the first one writes meanwhile and closes it."""
    seen: list[str] = []
    with client.watch("a") as changes:
        reading = threading.Thread(target=lambda: seen.extend(change.kv.text for change in changes), daemon=True)
        reading.start()
        for number in range(20):
            client.put("a", str(number))
        while len(seen) < 20 and reading.is_alive():
            threading.Event().wait(0.01)
        changes.close()
        reading.join(PATIENCE_SECONDS)
    assert not reading.is_alive() and seen == [str(number) for number in range(20)]
    while watcher_count(server):
        threading.Event().wait(0.01)


def test_a_closed_client_has_no_watches(server: EtcdProcess) -> None:
    ended: list[EtcdError] = []
    client = Client(server.endpoint, timeout=PATIENCE_SECONDS)
    changes = client.watch("a").__enter__()

    def read() -> None:
        with pytest.raises(EtcdError, match="the watch is closed") as caught:
            changes.read()
        ended.append(caught.value)

    reading = threading.Thread(target=read, daemon=True)
    reading.start()
    client.close()
    reading.join(PATIENCE_SECONDS)

    async def close(asynchronous: AsyncClient) -> None:
        async with asynchronous.watch("a") as changes:
            reading = asyncio.create_task(changes.read())
            await asyncio.sleep(0)
            await asynchronous.close()
            with pytest.raises(EtcdError, match="the watch is closed"):
                await reading

    run(server, close)
    assert len(ended) == 1
    while watcher_count(server):
        threading.Event().wait(0.01)


# -- leases, locks, elections, mirrors


def test_a_lease_ends_with_its_block(client: Client) -> None:
    with client.lease(ttl=60) as lease:
        client.put("a", "1", lease=lease)
        assert client.get("a") and not lease.lost.is_set()
    assert client.get("a") is None and lease.lost.is_set()


def test_the_holder_is_told_when_its_lease_is_gone(client: Client) -> None:
    with client.lease(ttl=2) as lease:
        client.rpc.lease.revoke(lease.id)
        assert lease.lost.wait(PATIENCE_SECONDS)


def test_a_lock_has_one_holder_at_a_time(server: EtcdProcess, client: Client) -> None:
    tokens: list[int] = []
    holders: list[int] = []

    def work() -> None:
        for _ in range(3):
            with client.lock("job", ttl=60) as lock:
                holders.append(lock.revision)
                assert len(holders) == 1
                tokens.append(lock.revision)
                holders.clear()

    threads = [threading.Thread(target=work) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(tokens) == 9 and tokens == sorted(set(tokens))
    with client.lock("job"), pytest.raises(TimeoutError):
        with client.lock("job", timeout=0.01):
            raise AssertionError("two holders")


def test_an_election(server: EtcdProcess) -> None:
    async def elect(client: AsyncClient) -> None:
        election = client.election("leader")
        assert await election.leader() is None
        async with election.campaign("a") as leadership:
            seen = []
            async for leader in election.observe():
                seen.append(leader.text)
                if leader.text == "b":
                    break
                await leadership.proclaim("b")
            assert seen == ["a", "b"]
        assert await election.leader() is None

    run(server, elect)


def test_a_mirror_follows(client: Client) -> None:
    client.put("config/a", "1")
    with client.mirror("config/") as config:
        assert {name: found.text for name, found in config.items()} == {"a": "1"}
        client.delete("config/a")
        revision = client.put("config/b", "2")
        while config.revision < revision:
            threading.Event().wait(0.01)
        assert (list(config), config["b"].text, config.error) == (["b"], "2", None)


# -- one client for all


def test_threads_forks_and_loops_share_a_client(server: EtcdProcess, client: Client) -> None:
    client.put("a", "1")
    found: list[object] = []
    thread = threading.Thread(target=lambda: found.append(client.get("a")))
    thread.start()
    thread.join()
    child = os.fork()
    if not child:
        os._exit(0 if client.get("a") else 1)
    assert os.waitpid(child, 0)[1] == 0
    assert found == [client.get("a")]

    both = AsyncClient(server.endpoint, timeout=PATIENCE_SECONDS)

    async def write() -> int:
        revision = await both.put("loop", "1")
        await both.close()
        return revision

    assert asyncio.run(write()) < asyncio.run(write())


def test_a_forked_process_leaves_the_blocks_of_its_parent_alone(client: Client) -> None:
    with client.watch("a") as changes, client.lease(ttl=60) as lease:
        client.put("leased", "1", lease=lease)
        child = os.fork()
        if not child:
            try:
                lease.__exit__()
                changes.__exit__()
                client.close()
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        client.put("a", "1")
        assert changes.read(PATIENCE_SECONDS).kv.text == "1"
        assert client.get("leased") is not None


# -- operators


def test_members_and_maintenance(server: EtcdProcess, client: Client, tmp_path: Path) -> None:
    (member,) = client.cluster.members()
    status = client.maintenance.status(server.endpoint)
    assert status.leader_id == status.member_id == member.id and member.client_urls == (server.client_url,)
    assert client.maintenance.hash_kv() == client.maintenance.hash_kv(server.endpoint)
    client.maintenance.defragment(server.endpoint)
    client.maintenance.disarm()
    client.maintenance.move_leader(member.id)
    assert client.maintenance.alarms() == []
    client.maintenance.save_snapshot(tmp_path / "db")
    assert [(path.name, path.stat().st_mode & 0o777) for path in tmp_path.iterdir()] == [("db", 0o600)]
    client.cluster.update(member.id, member.peer_urls)


def test_users_and_roles(server: EtcdProcess, client: Client) -> None:
    auth = client.auth
    auth.add_role("reader")
    auth.grant("reader", "READ", prefix="public/")
    auth.add_user("app", "secret")
    auth.grant_role("app", "reader")
    (permission,) = auth.permissions("reader")
    assert (permission.kind, permission.key) == ("READ", client.space.key("public/"))
    assert (auth.users(), auth.roles(), auth.roles_of("app"), auth.is_enabled()) == (
        ["app"],
        ["reader"],
        ["reader"],
        False,
    )
    auth.change_password("app", "other")
    auth.revoke_role("app", "reader")
    auth.revoke("reader", prefix="public/")
    assert auth.permissions("reader") == []
    auth.delete_user("app")
    auth.delete_role("reader")
    with pytest.raises(EtcdError, match="root user does not exist"):
        auth.enable()


# -- failures


def test_errors_name_the_endpoint_and_the_cause() -> None:
    endpoint = f"127.0.0.1:{free_port()}"
    with (
        Client(endpoint, timeout=2) as client,
        pytest.raises(Unreachable, match=f"^connection refused: {endpoint}$"),
    ):
        client.get("a")


# -- documentation


@pytest.mark.parametrize("page", ["python.md", "recipes.md"])
def test_a_page_about_the_client_runs_as_it_stands(
    page: str, server: EtcdProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A block that names its file is a program of its own: tests/e2e/client/test_testing.py runs it.
    blocks = re.findall(r"```python\n(?!# )(.*?)```", (REPOSITORY / "docs/develop" / page).read_text(), re.DOTALL)
    assert len(blocks) >= 7
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", server.endpoint)
    monkeypatch.chdir(tmp_path)
    names: dict[str, Any] = {}
    with ExitStack() as clients:
        for block in blocks:
            exec(compile(block, page, "exec", dont_inherit=True), names)
            clients.callback(names["client"].close)
        assert names["client"].get("counter" if page == "python.md" else "results/cat.png")


def test_the_example_of_the_admin_functions_runs_as_it_stands(server, tmp_path, monkeypatch):
    (block,) = re.findall(r"```python\n(.*?)```", admin.__doc__, re.DOTALL)
    monkeypatch.chdir(tmp_path)
    exec(block.replace("127.0.0.1:2379", server.endpoint), {})
    assert (tmp_path / "restored.etcd/member").is_dir()


def test_the_table_for_users_of_python_etcd3_runs_as_it_stands(server):
    page = (REPOSITORY / "docs/develop/from-python-etcd3.md").read_text()
    first, *others = re.findall(r"^\| `.*?` \| `(.*?)` \|", page, re.MULTILINE)
    names = dict(zip(("host", "port"), server.endpoint.split(":"), strict=True))
    exec(f"from etcdkit import Client, put, value\n{first}", names)
    with names["client"] as client:
        exec("\n".join(others), names)
        assert names["found"] in names["keys"] and (client.get("k").text, client.get("new").text) == ("3", "1")
