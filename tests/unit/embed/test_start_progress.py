"""A long start logs its steps."""

import asyncio
import threading
import time
from types import SimpleNamespace

import pytest

from etcdkit.base.log import start_progress
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.etcd import Etcd
from etcdkit.embed.self_repair import start
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.export_data_dir import export_data_dir
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.bolt import import_bolt
from tests.support.event_loop import run
from tests.support.patience import wait_until
from tests.unit.embed.embedded import config_in
from tests.unit.log_lines import Lines, logger_with

pytestmark = pytest.mark.medium


def reports(lines):
    return [line for line in lines.lines if line["msg"] == "still starting"]


def is_reporting():
    return any(thread.name == "start progress" for thread in threading.enumerate())


@pytest.fixture
def lines(monkeypatch):
    """The log of a member whose disk is so slow that each note is reported."""
    lines, note = Lines(), StartProgress.note

    def note_slowly(progress, **counts):
        note(progress, **counts)
        count = len(reports(lines))
        if is_reporting():
            wait_until(lambda: len(reports(lines)) >= count + 2, "two reports")  # the first may be of the note before

    monkeypatch.setattr(start_progress, "INTERVAL_SECONDS", 0.005)
    monkeypatch.setattr(StartProgress, "note", note_slowly)
    return lines


async def live(directory, lines, puts=0):
    etcd = Etcd(config_in(directory), logger_with(lines))
    await etcd.start()
    try:
        assert not is_reporting()
        for number in range(puts):
            await etcd.server.service.call(kinds.PUT, PutRequest(key=b"%d" % number, value=b"v"))
    finally:
        await etcd.stop()


def has_report(lines, step, counts):
    return any(line.items() >= {"step": step, **counts}.items() for line in reports(lines))


def test_a_slow_start_logs_how_far_each_step_is(tmp_path, lines, monkeypatch):
    run(live(tmp_path / "old", lines, puts=3))
    export_data_dir(DataDir(tmp_path / "old/data"), tmp_path / "new/data")
    monkeypatch.setattr(import_bolt, "COMMIT_BYTES", 1)
    lines.lines.clear()

    run(live(tmp_path / "new", lines))

    assert has_report(lines, "reading the WAL", {"segments-done": 0, "segments": 1})
    assert any(line["step"] == "importing the database" and line.get("records-done") for line in reports(lines))
    assert has_report(lines, "building the index", {"records-done": 3})


def test_the_replay_is_logged_and_the_wait_for_a_quorum_is_not(tmp_path, lines):
    server = SimpleNamespace(
        replay=SimpleNamespace(is_running=True),
        raft=SimpleNamespace(applied_index=4),
        recovered=SimpleNamespace(hard_state=SimpleNamespace(commit=9)),
        settings=SimpleNamespace(tick_seconds=0.001),
    )

    async def scenario():
        etcd = Etcd(config_in(tmp_path), logger_with(lines))
        with etcd._progress.reporting(logger_with(lines)):
            asyncio.get_running_loop().call_soon(setattr, server.replay, "is_running", False)
            await etcd._follow_replay(server)
            count = len(reports(lines))
            time.sleep(0.1)
        assert len(reports(lines)) <= count + 1  # one may have been on its way

    run(scenario())
    assert has_report(lines, "replaying the WAL", {"applied-index": 4, "commit-index": 9})


@pytest.mark.parametrize("is_repaired", [False, True])
def test_only_after_a_repair_each_report_extends_the_timeout_of_systemd(tmp_path, lines, monkeypatch, is_repaired):
    extensions = []
    monkeypatch.setattr(start, "extend_start", lambda: extensions.append(None))
    run(live(tmp_path, lines, puts=1))
    if is_repaired:
        (tmp_path / "data/member/snap/db").write_bytes(b"corrupt" * 10_000)

    run(live(tmp_path, lines))

    assert bool(extensions) == is_repaired
