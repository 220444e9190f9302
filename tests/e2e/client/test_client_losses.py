"""A lost lock and a mirror that nothing keeps current raise; healthy ones do not."""

import asyncio
import gc
import weakref

import pytest

from etcdkit import AsyncClient, Closed, LeaseLost, Unreachable
from etcdkit.client.aio import mirror
from etcdkit.testing import Link
from tests.support.client_halves import HALVES, block, done, enter, in_loop, leave
from tests.support.patience import PATIENCE_SECONDS, until

HOLDS = {
    "lock": lambda client: client.lock("job", ttl=600),
    "semaphore": lambda client: client.semaphore("job", 1, ttl=600),
    "leadership": lambda client: client.election("job").campaign("a", ttl=600),
}


@pytest.fixture(params=HALVES)
def client(request, etcd_env):
    return HALVES[request.param](timeout=PATIENCE_SECONDS)


@pytest.fixture(params=HOLDS)
def hold(request, client):
    return HOLDS[request.param](client)


@in_loop
async def test_a_closed_mirror_raises_until_it_is_entered_again(client):
    await done(client.put("config/mode", "old"))
    config = client.mirror("config/")
    reads = (len, list, lambda config: config.get("mode"), lambda config: "mode" in config, type(config).snapshot)
    for _ in range(2):
        async with block(config):
            assert config["mode"].text == "old"
            await done(client.close())
            for read in reads:
                with pytest.raises(Closed, match="Keep a block of the client open"):
                    read(config)
        for read in reads:
            with pytest.raises(Closed, match="read it in its block"):
                read(config)


def test_an_async_mirror_is_freed_without_the_garbage_collector(etcd_env):
    async def scenario():
        async with AsyncClient(timeout=PATIENCE_SECONDS) as client:
            async with client.mirror("config/") as config:
                reference = weakref.ref(config)
            del config
            await until(lambda: reference() is None)

    gc.disable()
    try:
        asyncio.run(scenario())
    finally:
        gc.enable()


@pytest.mark.parametrize("has_loop", [True, False])
def test_an_async_mirror_raises_until_it_has_caught_up(etcd_env, etcd, has_loop):
    config = asyncio.run(enter(AsyncClient(timeout=PATIENCE_SECONDS).mirror("config/")))
    etcd.put("config/mode", "new")

    def refuse():
        with pytest.raises(Unreachable, match="Open it in the event loop that reads it"):
            len(config)

    async def catch_up():
        if has_loop:
            refuse()
        await config.wait(config.revision)
        assert config["mode"].text == "new"
        await leave(config)

    if not has_loop:
        refuse()
    asyncio.run(catch_up())


def test_an_async_mirror_raises_if_its_loop_stands_still(etcd_env, monkeypatch):
    async def count():
        return await asyncio.to_thread(len, config)

    client = AsyncClient(timeout=PATIENCE_SECONDS)
    with asyncio.Runner() as runner:
        config = runner.run(enter(client.mirror("config/")))
        monkeypatch.setattr(mirror, "STALE_SECONDS", PATIENCE_SECONDS)
        assert len(config) == 0
        monkeypatch.setattr(mirror, "STALE_SECONDS", 0)
        with pytest.raises(Unreachable, match="keep that loop running"):
            len(config)
        assert runner.run(count()) == 0
        runner.run(leave(config))
        runner.run(client.close())


@pytest.mark.parametrize("is_noticed", [True, False])
@in_loop
async def test_a_block_raises_if_its_key_was_lost(client, hold, monkeypatch, is_noticed):
    for half in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{half}.hold.LAST_LOOK_SECONDS", PATIENCE_SECONDS)
    with pytest.raises(LeaseLost, match="lost before its block ended"):
        async with block(hold) as held:
            await done(client.delete_prefix("job/"))
            if is_noticed:
                await until(held.lost.is_set)
    assert not (await done(client.rpc.lease.leases())).leases
    async with block(hold):
        assert await done(client.count("job/")) == 1


@in_loop
async def test_the_exception_of_a_block_is_not_replaced(client, hold):
    with pytest.raises(ZeroDivisionError):
        async with block(hold) as held:
            await done(client.delete_prefix("job/"))
            await until(held.lost.is_set)
            raise ZeroDivisionError


@pytest.mark.parametrize("half", HALVES)
def test_an_outage_within_the_ttl_is_no_loss(etcd, etcd_server, half):
    async def scenario(link):
        async with block(HALVES[half](link.endpoint, timeout=PATIENCE_SECONDS)) as client:
            async with block(client.lock("job", ttl=600)) as lock:
                lock._hold._lease._end_seconds = 0.1
                link.cut()
            assert etcd.count("job/") == 1
            link.heal()

    with Link(etcd_server.endpoint) as link:
        asyncio.run(scenario(link))


@in_loop
async def test_a_wait_for_the_loss_takes_a_timeout(client):
    async with block(client.lease(ttl=600)) as lease:
        assert await done(lease.lost.wait(0.01)) is False
    assert await done(lease.lost.wait(timeout=PATIENCE_SECONDS)) is True
