"""The CPU time of a member until it has answered its first request."""

import shutil
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from benchmarks.member_urls import member_flags
from benchmarks.process import HEALTH_PAUSE_SECONDS, BenchError
from benchmarks.sweep.calls import Grpc
from benchmarks.sweep.programs import Programs
from benchmarks.sweep.row import NO_PEER, Action, Case, Cost, Row, expect
from benchmarks.sweep.rows.etcdutl import KEYS, find_data, find_snapshot, restore_into
from benchmarks.sweep.shapes import STORED
from etcdkit.base.errors import EtcdError
from etcdkit.throwaway.ports import free_port

# Upstream waits for an election timeout, which costs the sweep time and the member none.
QUICK_ELECTION: Final = ("--heartbeat-interval=10", "--election-timeout=100")


def start(programs: Programs, folder: Path, keys: int) -> None:
    address, peer_url = f"127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
    flags = member_flags("bench", folder / "data", f"http://{address}", peer_url, f"bench={peer_url}")
    with programs.running("etcd", *flags, *QUICK_ELECTION) as process:
        # Over gRPC: a request to /health would add the imports of HTTP/1.1.
        while process.poll() is None:
            with suppress(EtcdError), closing(Grpc(address)) as grpc:
                expect("number of keys", grpc.range(STORED, count_only=True).count, keys)
                return
            time.sleep(HEALTH_PAUSE_SECONDS)
        raise BenchError(f"the member ended with {process.returncode}")


def first(programs: Programs, case: Case) -> Action:
    return lambda: start(programs, case.lab.new_folder(), 0)


def again(programs: Programs, case: Case) -> Action:
    folder = find_data(case)
    return lambda: start(programs, folder, case.size)


def restored(programs: Programs, case: Case) -> Action:
    folder = case.lab.new_folder()
    restore_into(Programs(case), find_snapshot(case), folder)

    def action() -> None:
        start(programs, folder, case.size)
        shutil.rmtree(folder)

    return action


def check(programs: Programs, case: Case) -> Action:
    command = ("etcd", "--check", f"--data-dir={find_data(case) / 'data'}")
    return lambda: expect("presence of the plan", b"Plan: restart" in programs.run(*command), True)


ROWS: Final = (
    Row("member-start-restored", KEYS, "keys", Programs, restored, Cost.COMMAND),
    Row("member-restart", KEYS, "keys", Programs, again, Cost.COMMAND),
    Row("start-member-check", 1, "keys", Programs, check, Cost.START, NO_PEER),
    Row("start-member", 1, "", Programs, first, Cost.START),
    Row("start-member-again", 1, "keys", Programs, again, Cost.START),
)
