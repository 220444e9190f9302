"""Each duration may be a timedelta, and each file a Path."""

from datetime import timedelta
from pathlib import Path

import pytest

from etcdkit import Conflict, NotSent
from tests.support.client_halves import HALVES, block, done, in_loop, listed
from tests.support.patience import PATIENCE_SECONDS

LONG = timedelta(seconds=PATIENCE_SECONDS)
SHORT = timedelta(milliseconds=10)
TTL = timedelta(minutes=10, milliseconds=1)


@pytest.fixture(params=HALVES)
def client(request, etcd_env):
    return HALVES[request.param](timeout=LONG)


@in_loop
async def test_calls_take_a_timedelta(client):
    await done(client.put("a", "1", ttl=TTL, timeout=LONG))
    lease = await done(client.grant_lease(TTL, timeout=LONG))
    assert await done(client.renew_lease(lease, timeout=LONG)) == 601
    assert (await done(client.update("a", lambda old: "2", timeout=LONG))).text == "2"
    assert await done(client.txn().commit(timeout=LONG))
    for found in (client.scan(timeout=LONG), client.children(timeout=LONG)):
        assert len(await listed(found)) == 1
    assert (await done(client.maintenance.status(timeout=LONG))).version


@in_loop
async def test_blocks_take_a_timedelta(client):
    async with block(client.lock("job", ttl=TTL, timeout=LONG)) as lock:
        assert not await done(lock.lost.wait(SHORT))
        assert not await done(client.semaphore("job", 1, ttl=TTL).acquire(timeout=SHORT))
    async with block(client.election("leader").campaign("a", ttl=TTL, timeout=LONG)):
        async with block(client.register("web/a", "", ttl=TTL)) as registration:
            await done(registration.update("1", timeout=LONG))
    async with block(client.mirror("a")) as mirror, block(client.watch("b")) as changes:
        await done(mirror.wait(await done(client.put("a", "1")), LONG))
        with pytest.raises(TimeoutError):
            await done(changes.read(SHORT))


@pytest.mark.parametrize("seconds", [-1, -2])
@in_loop
async def test_each_negative_timeout_has_expired(client, seconds):
    """Programs compute it from a deadline, so no number may stand for the client's own timeout."""
    with pytest.raises(NotSent):
        await done(client.put("a", "1", timeout=seconds))
    with pytest.raises(Conflict, match="the timeout was over"):
        await done(client.update("a", lambda old: "1", timeout=seconds))
    assert await done(client.get("a")) is None


@pytest.mark.parametrize("half", HALVES)
def test_bad_durations_raise_at_the_call(half):
    with pytest.raises(TypeError, match="timeout must be a number of seconds, a timedelta or None, not str"):
        HALVES[half]("127.0.0.1:1", timeout="5")
    client = HALVES[half]("127.0.0.1:1")
    with pytest.raises(TypeError, match="timeout must be"):
        client.lock("job", timeout="5")
    with pytest.raises(ValueError, match="ttl must be zero seconds or more"):
        client.register("a", "", ttl=-TTL)


@pytest.mark.parametrize("half", HALVES)
def test_files_may_be_paths(half, tmp_path: Path):
    with pytest.raises(FileNotFoundError, match="ca.pem"):
        HALVES[half]("127.0.0.1:1", ca=tmp_path / "ca.pem")
