"""etcdctl. Both programs talk to the same member of ours."""

from __future__ import annotations

import base64
import json
from functools import partial
from typing import Final

from benchmarks.sweep.programs import Programs
from benchmarks.sweep.row import Action, Case, Cost, Row, expect
from benchmarks.sweep.servers import filled, of_ours
from benchmarks.sweep.shapes import STORED

KEYS: Final = 10_000
PREFIX: Final = STORED.decode()


def endpoint(case: Case) -> str:
    return f"--endpoints={filled(of_ours(case)).address}"


def get_simple(programs: Programs, case: Case) -> Action:
    command = ("etcdctl", endpoint(case), "get", "--prefix", PREFIX)
    expected = b"".join(b"%s\n%s\n" % pair for pair in sorted(case.stored))
    return lambda: expect("output", programs.run(*command), expected)


def get_json(programs: Programs, case: Case) -> Action:
    command = ("etcdctl", endpoint(case), "get", "--prefix", PREFIX, "--write-out=json")
    expected = [base64.b64encode(value).decode() for _, value in sorted(case.stored)]
    return lambda: expect("values", [kv["value"] for kv in json.loads(programs.run(*command))["kvs"]], expected)


def get_fields(programs: Programs, case: Case) -> Action:
    command = ("etcdctl", endpoint(case), "get", "--prefix", PREFIX, "--write-out=fields")
    return lambda: expect("number of keys", programs.run(*command).count(b'"Key" : "' + STORED), case.size)


def watch(programs: Programs, case: Case, write_out: str) -> Action:
    command = ("etcdctl", endpoint(case), "watch", "--prefix", PREFIX, "--rev=1", f"--write-out={write_out}")
    mark = base64.b64encode(STORED) if write_out == "json" else STORED

    def action() -> None:
        with programs.running(*command) as process:
            assert process.stdout is not None
            events = 0
            while events < case.size and (line := process.stdout.readline()):
                events += line.count(mark)
        expect("number of events", events, case.size)

    return action


ROWS: Final = (
    Row("etcdctl-get", KEYS, "keys", Programs, get_simple, Cost.COMMAND),
    Row("etcdctl-get-json", KEYS, "keys", Programs, get_json, Cost.COMMAND),
    Row("etcdctl-get-fields", KEYS, "keys", Programs, get_fields, Cost.COMMAND),
    Row("etcdctl-watch", KEYS, "events", Programs, partial(watch, write_out="simple"), Cost.COMMAND),
    Row("etcdctl-watch-json", KEYS, "events", Programs, partial(watch, write_out="json"), Cost.COMMAND),
    Row("start-etcdctl-get", 1, "keys", Programs, get_simple, Cost.START),
)
