"""A repair waits for a peer whose store is large or whose disk is slow, and gives up one that hangs."""

import asyncio
import json
import time
from contextlib import suppress
from dataclasses import asdict
from types import SimpleNamespace

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.self_repair import download
from etcdkit.embed.self_repair.receiver import Inbox
from etcdkit.embed.self_repair.rules import Unusable
from etcdkit.embed.self_repair.survey import HASH_PATIENCE_SECONDS, RepairSurvey, parse_status
from etcdkit.embed.start.waiter import Waiter
from etcdkit.pb.raft_values import Message
from etcdkit.server.datadir.peers import LocalMember, Status
from etcdkit.server.membership.peer_requests import HASH_STEPS_PATH
from etcdkit.state.members import Member
from etcdkit.state.mvcc.hash_kv import KvHash
from etcdkit.transport.http1.fetch import HttpAnswer
from tests.support.event_loop import run
from tests.support.patience import until
from tests.unit.embed.peer_port import open_peer_port
from tests.unit.virtual_time import run_virtually

OWN, PEER = Member(id=1, peer_urls=("http://own",)), Member(id=2, peer_urls=("http://peer",))
LOCAL = LocalMember(cluster_id=7, member_id=OWN.id, members=[OWN, PEER])
HOUR = 3600


class SlowPeer:
    """Its hash takes an hour. From `hangs_at` on, it does no work; with `is_silent`, it also answers nothing."""

    def __init__(self, *, hangs_at=2 * HOUR, is_silent=False, reports_steps=True):
        self.hangs_at, self.is_silent, self.reports_steps = hangs_at, is_silent, reports_steps
        self.open_hashes = 0
        self.context = SimpleNamespace(
            listed_urls=[],
            host=SimpleNamespace(waiter=Waiter(silent_logger())),
            tls=SimpleNamespace(fetch=self.fetch),
            log=silent_logger(),
            config=SimpleNamespace(election_timeout_seconds=1.0),
        )

    async def fetch(self, url, *, timeout_seconds, **options):
        now = asyncio.get_running_loop().time()
        work = int(min(now, self.hangs_at))
        async with asyncio.timeout(timeout_seconds):
            if url.endswith("/members/hashkv"):
                return await self._hash(is_hanging=now + HOUR > self.hangs_at)
            if self.is_silent and now > self.hangs_at:
                await asyncio.Future()
        if url.endswith(HASH_STEPS_PATH):
            return HttpAnswer(200 if self.reports_steps else 404, {}, b"%d" % work)
        status = Status(cluster_id=7, member_id=PEER.id, last_index=1, sending_to=OWN.id, work_signs=work)
        return HttpAnswer(200, {}, json.dumps(asdict(status)).encode())

    async def _hash(self, *, is_hanging):
        self.open_hashes += 1
        try:
            await (asyncio.Future() if is_hanging else asyncio.sleep(HOUR))
        finally:
            self.open_hashes -= 1
        return HttpAnswer(200, {}, b'{"header":{"revision":5},"hash":9,"compact_revision":3}')


def test_slow_hashes_are_awaited_and_run_at_the_same_time():
    async def hash_own(revision):
        await asyncio.sleep(HOUR)
        return KvHash(hash=9, hash_revision=revision, compact_revision=3, revision=5)

    hashes, seconds = run_virtually(RepairSurvey(SlowPeer().context, LOCAL).ask_hashes([PEER], 5, hash_own))

    assert hashes == {OWN.id: ((3, 5), 9), PEER.id: ((3, 5), 9)} and seconds == pytest.approx(HOUR)


@pytest.mark.parametrize("fault", [{"hangs_at": 900}, {"hangs_at": 900, "is_silent": True}, {"reports_steps": False}])
def test_a_hash_without_progress_is_given_up(fault):
    peer = SlowPeer(**fault)

    hashes, seconds = run_virtually(RepairSurvey(peer.context, LOCAL).ask_hashes([PEER], 5))

    attempts_seconds = seconds - fault.get("hangs_at", 0)
    assert not hashes and not peer.open_hashes
    assert 3 * HASH_PATIENCE_SECONDS <= attempts_seconds <= 4 * HASH_PATIENCE_SECONDS


@pytest.fixture
def polls_max(monkeypatch):
    monkeypatch.setattr(download, "POLLS_WITHOUT_WORK_MAX", 20)
    return 20


async def wait_for_snapshot(donor):
    """The snapshot arrives after 100 s."""
    facts = SimpleNamespace(
        repair=SimpleNamespace(local=LOCAL), data_dir=SimpleNamespace(wal=""), log=SimpleNamespace(recorded=[])
    )
    inbox, port = Inbox(), SimpleNamespace(upload=None, reception=SimpleNamespace(snapshot_count=0))
    asyncio.get_running_loop().call_later(100.5, inbox.snapshots.put_nowait, Message(0))
    with suppress(Unusable):
        return await download.Download(donor.context, facts, port, inbox)._wait_received(PEER)


def test_a_donor_is_awaited_while_it_verifies_its_store(polls_max):
    assert run_virtually(wait_for_snapshot(SlowPeer()))[0] is not None


@pytest.mark.parametrize("hangs_at", [0, 50])  # an earlier release never shows its work
def test_a_donor_whose_disk_hangs_is_given_up(hangs_at, polls_max):
    message, seconds = run_virtually(wait_for_snapshot(SlowPeer(hangs_at=hangs_at)))

    assert message is None and seconds == pytest.approx(hangs_at + polls_max, abs=2)


def test_a_member_shows_the_steps_of_its_hashes(tmp_path):
    async def scenario():
        async with open_peer_port(tmp_path) as (_, port):
            before = await port.ask(HASH_STEPS_PATH)
            await port.ask("/members/hashkv", b"{}")
            after = await port.ask(HASH_STEPS_PATH)

            assert int(before.body) < int(after.body) == int((await port.ask(HASH_STEPS_PATH)).body)

    run(scenario())


# Before the child announces the size, it works while the file `busy` exists. Then it hangs.
SLOW_CHILD = """
import pathlib, threading
from etcdkit.storage.backend.jobs import child_process

def answer(parent, value, original=child_process.Parent.answer, folder=pathlib.Path(__file__).parent):
    if isinstance(value, list):
        while (folder / "busy").exists():
            continue
        (folder / "hanging").touch()
        threading.Event().wait()
    original(parent, value)

child_process.WORK_CHECK_SECONDS = 0.01
child_process.Parent.answer = answer
"""


@pytest.mark.medium
def test_a_donor_shows_work_until_its_export_hangs(tmp_path, monkeypatch):
    (tmp_path / "sitecustomize.py").write_text(SLOW_CHILD)
    (tmp_path / "busy").touch()
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))

    async def scenario():
        async with open_peer_port(tmp_path) as (server, port):

            async def read_signs():
                server.backend.poll(time.monotonic())
                return parse_status((await port.ask("/self-repair")).body).work_signs

            exporting = asyncio.ensure_future(server.snapshots.export(Message(0), is_native=True))
            while await read_signs() < 3:
                await asyncio.sleep(0.01)
            (tmp_path / "busy").unlink()
            await until((tmp_path / "hanging").exists)
            signs = await read_signs()
            await asyncio.sleep(0.3)
            assert await read_signs() <= signs + 2  # one may have been on its way, and one is for the last work

            exporting.cancel()
            await asyncio.wait([exporting])
            assert await read_signs() == 0

    run(scenario())
