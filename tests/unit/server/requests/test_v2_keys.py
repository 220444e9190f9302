"""Keys of v2 clients at one member: the way through the log, waiting clients, expiry, the limit."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.base.errors import NoSpace, RequestTooLarge, Stopped
from etcdkit.base.invariant import StorageError
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.requests.v2_keys import PATH_DEPTH_MAX, V2Keys
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.state.v2store import V2Error
from etcdkit.state.v2store.requests import RequestV2
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import open_member


async def put(keys: V2Keys, path: str, value: str = "v", *, expire_ns: int = 0) -> object:
    request = RequestV2("PUT", path, value)
    request.expire_ns = expire_ns
    answer = await keys.call(request, recheck=always_permitted)
    assert isinstance(answer, V2Answer)
    return answer.outcome


def test_keys_expire_by_the_clock_of_the_leader(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            keys = member.v2_keys
            watcher = keys.watch("/1/a", is_recursive=False, is_stream=True, since_index=0)
            await put(keys, "/1/a", expire_ns=keys.wall_ns() + 1)
            assert keys.get("/1/a", recursive=False).node.value == "v"
            keys.propose_sync()
            await until(lambda: watcher.is_over or not member.recovered.v2store.has_ttl_keys())

            assert [event.action for event in watcher.take_events()] == ["set", "expire", "expire"]  # twice, as in etcd
            with pytest.raises(V2Error, match="Key not found"):
                keys.get("/1/a", recursive=False)
            index = member.raft.last_index
            keys.propose_sync()
            await asyncio.sleep(0)
            assert member.raft.last_index == index, "nothing can expire"

    run(scenario())


def test_waiting_clients_are_woken_after_the_change_is_durable(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            woken: list[int] = []
            watcher = member.v2_keys.watch("/1/a", is_recursive=False, is_stream=False, since_index=0)
            watcher.wake = lambda: woken.append(member.recovered.v2store.current_index)
            await put(member.v2_keys, "/1/b")
            await put(member.v2_keys, "/1/a")
            await until(lambda: bool(woken))
            assert woken == [member.recovered.v2store.current_index]

            late = member.v2_keys.watch("/1/a", is_recursive=False, is_stream=False, since_index=0)
            late.wake = lambda: woken.append(-1)
            member.recovered.v2store.set("/1/a", "never durable")
            member.raft_loop.fail(StorageError("the disk is gone"))
            await asyncio.sleep(0)
            assert -1 not in woken
            member.service.stop()
            with pytest.raises(Stopped):
                member.v2_keys.get("/1/a", recursive=False)

    run(scenario())


def test_at_its_size_limit_the_tree_accepts_only_deletes(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            keys = V2Keys(
                loop=member.loop,
                service=member.service,
                raft=member.raft,
                v2store=member.recovered.v2store,
                get_term=lambda: 1,
                wall_ns=lambda: 1,
                may_update_directories=lambda: True,
                newer=member.peers.newer,
                agreement=member.v2_keys.agreement,
                log=member.log,
                tree_bytes_max=member.recovered.v2store.size_bytes + 1000,
            )
            await put(keys, "/1/a", "x" * 1000)
            with pytest.raises(NoSpace):
                keys.propose(RequestV2("POST", "/1/b"), lambda _: None, recheck=always_permitted)
            await keys.call(RequestV2("DELETE", "/1/a"), recheck=always_permitted)
            await put(keys, "/1/b")

    run(scenario())


def test_paths_that_are_too_deep_are_refused(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            await put(member.v2_keys, "/1" * PATH_DEPTH_MAX)
            with pytest.raises(RequestTooLarge):
                await put(member.v2_keys, "/1" * (PATH_DEPTH_MAX + 1))

    run(scenario())
