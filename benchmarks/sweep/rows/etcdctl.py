"""etcdctl. Both programs talk to the same member of ours."""

import base64
import json
from functools import partial
from typing import Final

from benchmarks.sweep.calls import pairs_of, wait_for_count
from benchmarks.sweep.programs import Programs
from benchmarks.sweep.row import NO_PEER, Action, Case, Cost, Row, expect
from benchmarks.sweep.servers import filled, of_ours, separate, writable
from benchmarks.sweep.shapes import STORED, prefix_end
from etcdkit.pb import rpc_pb2 as pb

KEYS: Final = 6_000
PREFIX: Final = STORED.decode()
POLL_SECONDS: Final = 0.02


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


def save_snapshot(programs: Programs, case: Case) -> Action:
    path, value = case.lab.new_folder() / "snapshot.db", case.stored[-1][1]
    command = ("etcdctl", endpoint(case), "snapshot", "save", path)

    def action() -> None:
        programs.run(*command)
        expect("presence of the last value", value in path.read_bytes(), True)
        path.unlink()

    return action


def save_increment(programs: Programs, case: Case) -> Action:
    server, folder = separate(case), case.lab.new_folder()
    command = ("etcdctl", f"--endpoints={server.address}", "snapshot", "save", "--incremental", folder)
    grpc, unmeasured = server.grpc(case), Programs(case)

    def action() -> None:
        unmeasured.run(*command)
        grpc.fill(case.stored, case.shape.txn_puts)
        programs.run(*command)
        listed = unmeasured.run("etcdutl", "snapshot", "ls", folder)
        expect("presence of the last revision", b"%d" % grpc.revision() in listed, True)

    return action


def make_mirror(programs: Programs, case: Case) -> Action:
    destination = writable(of_ours(case))
    grpc, source = destination.grpc(case), endpoint(case)
    flags = (source, f"--prefix={PREFIX}", f"--dest-prefix={case.prefix.decode()}")

    def action() -> None:
        with programs.running("etcdctl", "make-mirror", *flags, destination.address):
            wait_for_count(grpc, case.prefix, case.size, POLL_SECONDS)
        expect("keys", pairs_of(grpc.range(case.prefix).kvs), sorted(case.fresh))

    return action


def list_folder(programs: Programs, case: Case) -> Action:
    folder = case.stored[0][0].rpartition(b"/")[0] + b"/"
    command = ("etcdctl", endpoint(case), "ls", folder.decode())
    expected = sum(key.startswith(folder) for key, _ in case.stored)
    return lambda: expect("number of lines", len(programs.run(*command).splitlines()), expected)


def export(programs: Programs, case: Case) -> Action:
    command = ("etcdctl", endpoint(case), "export", PREFIX)
    return lambda: expect("number of keys", programs.run(*command).count(b'"key":'), case.size)


def import_keys(programs: Programs, case: Case) -> Action:
    exported = case.lab.remember(
        ("export", case.size), lambda: Programs(case).run("etcdctl", endpoint(case), "export", PREFIX)
    )
    destination = separate(case)
    grpc = destination.grpc(case)

    def action() -> None:
        grpc.call("KV/DeleteRange", pb.DeleteRangeRequest(key=STORED, range_end=prefix_end(STORED)))
        programs.run("etcdctl", f"--endpoints={destination.address}", "import", stdin=exported)
        grpc.expect_count(STORED, case.size)

    return action


def usage(programs: Programs, case: Case) -> Action:
    command = ("etcdctl", endpoint(case), "usage", PREFIX, "--write-out=json")
    return lambda: expect("number of keys", json.loads(programs.run(*command))["total"]["keys"], case.size)


def history(programs: Programs, case: Case) -> Action:
    server = writable(case)
    requests = [pb.PutRequest(key=case.prefix, value=b"a value") for _ in range(case.size)]
    server.grpc(case).call_all("KV/Put", requests)
    command = ("etcdctl", f"--endpoints={server.address}", "history", case.prefix.decode())
    return lambda: expect("number of values", programs.run(*command).count(b"a value"), case.size)


def short(programs: Programs, case: Case, words: str, prints: bytes) -> Action:
    command = ("etcdctl", f"--endpoints={writable(of_ours(case)).address}", *words.split())
    return lambda: expect(f"presence of {prints!r}", prints in programs.run(*command), True)


ROWS: Final = (
    Row("etcdctl-get", KEYS, "keys", Programs, get_simple, Cost.COMMAND),
    Row("etcdctl-get-json", KEYS, "keys", Programs, get_json, Cost.COMMAND),
    Row("etcdctl-get-fields", KEYS, "keys", Programs, get_fields, Cost.COMMAND),
    Row("etcdctl-watch", KEYS, "events", Programs, partial(watch, write_out="simple"), Cost.COMMAND),
    Row("etcdctl-watch-json", KEYS, "events", Programs, partial(watch, write_out="json"), Cost.COMMAND),
    Row("etcdctl-snapshot-save", KEYS, "keys", Programs, save_snapshot, Cost.COMMAND),
    Row("etcdctl-make-mirror", 100, "keys", Programs, make_mirror, Cost.COMMAND),
    Row("etcdctl-snapshot-increment", 1_000, "keys", Programs, save_increment, Cost.COMMAND, NO_PEER),
    Row("etcdctl-ls", KEYS, "keys", Programs, list_folder, Cost.COMMAND, NO_PEER),
    Row("etcdctl-usage", KEYS, "keys", Programs, usage, Cost.COMMAND, NO_PEER),
    Row("etcdctl-export", KEYS, "keys", Programs, export, Cost.COMMAND, NO_PEER),
    Row("etcdctl-import", 1_000, "keys", Programs, import_keys, Cost.COMMAND, NO_PEER),
    Row("etcdctl-history", 200, "versions", Programs, history, Cost.COMMAND, NO_PEER),
    Row("start-etcdctl-get", 1, "keys", Programs, get_simple, Cost.START),
    Row("start-etcdctl-put", 1, "", Programs, partial(short, words="put key value", prints=b"OK"), Cost.START),
    Row("start-etcdctl-lock", 1, "", Programs, partial(short, words="lock name echo held", prints=b"held"), Cost.START),
    Row(
        "start-etcdctl-health",
        1,
        "",
        Programs,
        partial(short, words="endpoint health --write-out=json", prints=b'"health":true'),
        Cost.START,
    ),
)
