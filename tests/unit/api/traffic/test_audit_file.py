"""The file of the audit log: rotation, and disks that are slow or full."""

import json
import logging
import os
import select
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from etcdkit.api.traffic import audit_file
from etcdkit.api.traffic.audit_file import QUEUED_BYTES_MAX, AuditFile
from etcdkit.base.log import format_line, silent_logger
from etcdkit.base.log.rotation import LogRotation, RotatingFile
from tests.support.event_loop import run, until
from tests.unit.api.traffic.member import running_member

BATCH = (b'{"x":"' + b"x" * 1015 + b'"}\n') * 256


def recording_logger():
    """Return a logger, and the list of its lines about the audit log."""
    lines = []

    class Recorder(logging.Handler):
        def emit(self, record):
            if record.getMessage() == "audit lines were dropped":
                lines.append(json.loads(format_line(record, "")))

    log = silent_logger()
    log.setLevel(logging.WARNING)
    log.addHandler(Recorder())
    return log, lines


def opened(path, log=None, **rotation):
    file = AuditFile(path, LogRotation(**rotation), log or silent_logger())
    file.open()
    return file


def finish(file):
    """Close the file, however long this machine takes for what is queued."""
    thread = file._thread
    file.close()
    thread.join()


def test_rotation_keeps_whole_lines_in_private_files_behind_a_link(tmp_path):
    (tmp_path / "logs").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "logs/audit.log")
    file = opened(tmp_path / "link", max_size_megabytes=1)
    for _ in range(6):
        file.add(BATCH, 256)
    finish(file)

    files = sorted((tmp_path / "logs").iterdir())
    assert [(each.stat().st_size // len(BATCH), each.stat().st_mode & 0o777) for each in files] == [
        (4, 0o600),
        (2, 0o600),
    ]
    assert (tmp_path / "link").is_symlink()


def test_an_existing_file_is_made_private_and_its_cut_line_is_ended(tmp_path):
    path = tmp_path / "audit.log"
    path.write_bytes(b'{"cut')
    path.chmod(0o644)
    file = opened(path)
    file.add(b"{}\n", 1)
    finish(file)

    assert (path.read_bytes(), path.stat().st_mode & 0o777) == (b'{"cut\n{}\n', 0o600)


@pytest.mark.parametrize("change", ["renamed", "replaced", "deleted", "folder deleted", "emptied"])
def test_another_program_rotates_the_file(tmp_path, change):
    path = tmp_path / "logs/audit.log"
    file = opened(path, max_size_megabytes=1)
    file.add(BATCH * 4, 1024)
    run(until(lambda: file._handled_lines))
    if change == "deleted":
        path.unlink()
    elif change == "folder deleted":
        shutil.rmtree(path.parent)
    elif change != "emptied":
        path.rename(tmp_path / "old")
    if change in ("replaced", "emptied"):
        path.write_bytes(b"")
    file.add(b"{}\n", 1)
    finish(file)

    assert ([each.read_bytes() for each in path.parent.iterdir()], file.dropped_total) == ([b"{}\n"], 0)


TO_STDOUT = """
import os
from pathlib import Path
from etcdkit.api.traffic.audit_file import AuditFile, LogRotation
from etcdkit.base.log import silent_logger

file = AuditFile(Path("/dev/stdout"), LogRotation(), silent_logger())
file.open()
file.add(b"audit\\n", 1)
thread = file._thread
file.close()
thread.join()
os.write(1, b"other\\n")
"""


def test_standard_output_may_be_a_socket_as_with_systemd_or_a_file_that_the_log_shares(tmp_path):
    ours, theirs = socket.socketpair()
    with ours, theirs, open(tmp_path / "out", "wb") as out:
        for output in (theirs, out):
            subprocess.run([sys.executable, "-c", TO_STDOUT], stdout=output, check=True)

        assert ours.recv(12, socket.MSG_WAITALL) == (tmp_path / "out").read_bytes() == b"audit\nother\n"


@pytest.mark.slow
def test_a_stuck_disk_costs_counted_lines_and_does_not_hold_up_the_stop(tmp_path):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with pytest.raises(OSError):
        opened(pipe)  # nobody reads it
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        log, warnings = recording_logger()
        file = opened(pipe, log)
        thread, fitting = file._thread, QUEUED_BYTES_MAX // len(BATCH)
        file.add(BATCH, 256)
        select.select([reader], [], [])  # now the thread is stuck, and sees all drops at once
        for _ in range(fitting + 2):
            file.add(BATCH, 256)
        file.report_drops(0.0)
        file.close()

        assert thread.is_alive()
        assert [line["dropped-lines"] for line in warnings] == [3 * 256, fitting * 256]
        os.set_blocking(reader.fileno(), True)
        lines = reader.read().splitlines()
    thread.join()
    assert [json.loads(line)["dropped"] for line in lines if b"dropped" in line] == [3 * 256]
    assert len(lines) == fitting * 256 + 1


FILLING = """
import resource, signal, sys, time
from pathlib import Path
from etcdkit.api.traffic.audit_file import AuditFile, LogRotation
from etcdkit.base.log import silent_logger

signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
file = AuditFile(Path(sys.argv[1]), LogRotation(), silent_logger())
file.open()
resource.setrlimit(resource.RLIMIT_FSIZE, (15, -1))
file.add(b'{"n":1}\\n', 1)
file.add(b'{"n":2}\\n{"n":3}\\n', 2)
while not file.dropped_total:
    time.sleep(0.01)
resource.setrlimit(resource.RLIMIT_FSIZE, (-1, -1))
file.add(b'{"n":4}\\n', 1)
thread = file._thread
file.close()
thread.join()
"""


def test_a_full_disk_leaves_no_half_line_and_the_gap_is_noted(tmp_path):
    subprocess.run([sys.executable, "-c", FILLING, tmp_path / "audit.log"], check=True)

    lines = [json.loads(line) for line in (tmp_path / "audit.log").read_text().splitlines()]
    assert [line["n"] for line in lines if "n" in line] == [1, 4]
    assert [line["dropped"] for line in lines if "n" not in line] == [2]


def test_a_member_with_a_full_disk_serves_and_reports(tmp_path):
    log, warnings = recording_logger()

    async def scenario():
        async with running_member(tmp_path, log, audit_log="/dev/full") as member:
            await member.put(b"a")
            await until(lambda: warnings)
            assert (await member.put(b"a")).header.revision == 3
            await until(lambda: member.traffic.audit.file.dropped_total == 2)
            _, metrics = await member.http("GET", "/metrics")
            assert b'etcdkit_audit_lines_dropped_total{reason="error"} 2' in metrics

    run(scenario())
    assert [(line["dropped-lines"], line["error"]) for line in warnings] == [(1, "No space left on device")] * 2


def test_a_rotation_that_cannot_open_the_new_file_writes_to_no_other_file(tmp_path):
    (tmp_path / "logs").mkdir()
    file = RotatingFile(tmp_path / "logs/audit.log", LogRotation(max_size_megabytes=1))
    file.write(BATCH * 4)
    (tmp_path / "logs").rename(tmp_path / "moved")
    with pytest.raises(OSError):
        file.write(b"lost\n")
    with open(tmp_path / "other", "wb", buffering=0) as other:
        (tmp_path / "moved").rename(tmp_path / "logs")
        file.write(b"next\n")
        file.write(b"last\n")
        other.write(b"its own")
    file.close()

    assert (tmp_path / "other").read_bytes() == b"its own"
    assert (tmp_path / "logs/audit.log").read_bytes() == b"next\nlast\n"


def test_rotation_keeps_the_mode(tmp_path):
    path = tmp_path / "audit.log"
    path.touch()
    path.chmod(0o640)
    file = opened(path, max_size_megabytes=1, is_compressed=True)
    for _ in range(2):
        file.add(b"x" * 700_000 + b"\n", 1)
    finish(file)

    assert [each.stat().st_mode & 0o777 for each in tmp_path.iterdir()] == [0o640, 0o640]


@pytest.mark.parametrize("is_shared", [True, False])
def test_lines_do_not_take_the_reserve_of_the_data(tmp_path, monkeypatch, is_shared):
    monkeypatch.setattr(audit_file, "RESERVE_BYTES", shutil.disk_usage(tmp_path).total)
    log, lines = recording_logger()
    file = AuditFile(tmp_path / "audit.log", LogRotation(), log, [tmp_path if is_shared else Path("/proc")])
    file.open()
    file.add(BATCH, 256)
    file.close()

    assert (tmp_path / "audit.log").read_bytes() == (b"" if is_shared else BATCH)
    assert ["no space left on device" in line["error"] for line in lines] == [True] * is_shared
