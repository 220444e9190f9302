"""Old values and lost locks are logged once, and raise nothing."""

import asyncio

import pytest

from etcdkit import AsyncClient
from etcdkit.client.aio import mirror
from tests.client_halves import HALVES, block, done, enter, in_loop, leave
from tests.patience import PATIENCE_SECONDS, until


@pytest.fixture(params=HALVES)
def client(request, etcd_env):
    return HALVES[request.param](timeout=PATIENCE_SECONDS)


@in_loop
async def test_a_closed_mirror_warns_once_in_each_block(client, caplog):
    await done(client.put("config/mode", "old"))
    config = client.mirror("config/")
    for count in range(2):
        async with block(config):
            assert len(config) == 1
            await done(client.close())
            await until(lambda: config.error)
            assert caplog.text.count("old values") == count
            assert config["mode"].text == config["mode"].text == "old"
            assert caplog.text.count("Keep a block of the client open") == count + 1


@in_loop
async def test_a_mirror_is_quiet_after_its_block(client, caplog):
    async with block(client), block(client.mirror("config/")) as config:
        pass
    assert len(config) == 0 and "old values" not in caplog.text


@pytest.mark.parametrize("has_loop", [True, False])
def test_an_async_mirror_warns_until_it_has_caught_up(etcd_env, etcd, caplog, has_loop):
    config = asyncio.run(enter(AsyncClient(timeout=PATIENCE_SECONDS).mirror("config/")))
    revision = etcd.put("config/mode", "new")

    async def catch_up():
        if has_loop:
            assert len(config) == len(config) == 0 and config.error
        await config.wait(revision)
        assert config["mode"].text == "new"
        await leave(config)

    if not has_loop:
        assert len(config) == len(config) == 0 and config.error
    asyncio.run(catch_up())
    assert caplog.text.count("Open it in the event loop that reads it") == 1


def test_an_async_mirror_warns_if_its_loop_stands_still(etcd_env, caplog, monkeypatch):
    client = AsyncClient(timeout=PATIENCE_SECONDS)
    with asyncio.Runner() as runner:
        config = runner.run(enter(client.mirror("config/")))
        for seconds, warnings in ((PATIENCE_SECONDS, 0), (0, 1)):
            monkeypatch.setattr(mirror, "STALE_SECONDS", seconds)
            assert len(config) == 0 and caplog.text.count("keep that loop running") == warnings
        runner.run(leave(config))
        runner.run(client.close())


@pytest.mark.parametrize("kind", ["lock", "semaphore"])
@in_loop
async def test_a_block_warns_if_its_lock_was_lost(client, kind, caplog):
    lock = client.lock("job", ttl=600) if kind == "lock" else client.semaphore("job", 1, ttl=600)
    async with block(lock) as held:
        await done(client.delete_prefix("job/"))
        await until(held.lost.is_set)
    assert caplog.text.count("lost before its block ended") == 1
    async with block(lock):
        pass
    assert caplog.text.count("lost before its block ended") == 1
