"""Slow requests in the log, beside the real etcd 3.5.1: with a limit of a nanosecond everything is slow.

Compared are the lines as they are, but for times and request ids. What 3.5.1 calls slow to serve cannot be set; but at
level debug it tells of every call by the same line.
"""

import http.client
import json
import re
from pathlib import Path
from typing import Any, Final

import pytest

from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.both import Client, run_on_both
from tests.support.harness import EtcdProcess, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

CANARY: Final = b"canary-5e1f"
PUT: Final = pb.PutRequest(key=b'k"\n\xff', value=CANARY, lease=26, prev_kv=True)
GET: Final = pb.RangeRequest(key=b"a", range_end=b"z", limit=3, sort_order=pb.RangeRequest.DESCEND)
NESTED: Final = pb.TxnRequest(success=[pb.RequestOp(request_put=pb.PutRequest(key=b"n", value=CANARY))])
TXN: Final = pb.TxnRequest(
    compare=[
        pb.Compare(key=b"a", target=pb.Compare.VALUE, result=pb.Compare.GREATER, value=CANARY),
        pb.Compare(key=b"a", target=pb.Compare.CREATE, create_revision=0, range_end=b"b"),
    ],
    success=[pb.RequestOp(request_put=pb.PutRequest(key=b"s", value=CANARY)), pb.RequestOp(request_range=GET)],
    failure=[
        pb.RequestOp(request_txn=NESTED.SerializeToString()),
        pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"x", prev_kv=True)),
    ],
)
READ_TXN: Final = pb.TxnRequest(success=[pb.RequestOp(request_range=GET)])
CALLS: Final[list[tuple[str, Any]]] = [
    ("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=26, TTL=500)),
    ("KV/Put", PUT),
    ("KV/Put", pb.PutRequest(key=b"a", value=b"1")),
    ("KV/Put", pb.PutRequest(key=b"a", ignore_value=True)),
    ("KV/Put", pb.PutRequest(key=b"empty")),
    ("KV/Put", pb.PutRequest(key=b"none", ignore_value=True)),  # refused where it is applied
    ("KV/Put", pb.PutRequest(key=b"a", lease=77)),
    ("KV/Range", GET),
    ("KV/Range", pb.RangeRequest(key=b"a", count_only=True)),
    ("KV/Range", pb.RangeRequest(key=b"a", revision=1000)),
    ("KV/Txn", TXN),
    ("KV/Txn", READ_TXN),
    ("KV/DeleteRange", pb.DeleteRangeRequest(key=b"a", range_end=b"b", prev_kv=True)),
    ("KV/Compact", pb.CompactionRequest(revision=3)),
    ("KV/Compact", pb.CompactionRequest(revision=3)),
    ("Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=5, alarm=pb.CORRUPT)),
    ("Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=5, alarm=pb.CORRUPT)),
    ("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=26)),
    ("Auth/UserAdd", pb.AuthUserAddRequest(name=b"root", password=CANARY)),
    ("Auth/UserChangePassword", pb.AuthUserChangePasswordRequest(name=b"root", password=CANARY)),
    ("Auth/RoleAdd", pb.AuthRoleAddRequest(name=b"root")),
    ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=b"root", role=b"root")),
    ("Auth/UserList", pb.AuthUserListRequest()),
]


def make_calls(server: EtcdProcess) -> None:
    with Client(server.endpoint) as client:
        for method, request in CALLS:
            client.status(method, request.SerializeToString())


def lines_of(folder: Path, message: str) -> list[dict[str, Any]]:
    lines = [json.loads(line) for line in (folder / "default.log").read_text().splitlines() if line.startswith("{")]
    return [line for line in lines if line["msg"] == message]


def without_times(line: dict[str, Any]) -> dict[str, Any]:
    """Leave out what no two runs have in common."""
    kept = {name: value for name, value in line.items() if name not in ("ts", "caller", "took", "time spent")}
    kept.pop("start time", None)
    kept.pop("remote", None)
    for name in ("request", "request content"):
        if name in kept:
            kept[name] = re.sub(r"ID:\d+", "ID:0", kept[name])
    return kept


def is_a_clients(line: dict[str, Any]) -> bool:
    """Of what a member does for itself, and when, there is no telling: it publishes itself, it reads for /health."""
    return "Method:" not in line["request"] and not line["request"].startswith("limit:1 keys_only:true")


def comparable(line: dict[str, Any]) -> dict[str, Any]:
    """Some headers are whole when 3.5.1 measures them; and its errors have other names inside than outside."""
    kept = without_times(line)
    if not re.search(r"(put|delete_range|txn|compaction):<|read-only", f"{kept['request']} {kept.get('prefix')}"):
        kept["response"] = re.sub(r"size:\d+", "size:N", kept["response"])
    if kept.get("error") == "lease not found":
        kept["error"] = "etcdserver: requested lease not found"
    return kept


@pytest.mark.parametrize("message", ["apply request took too long", "failed to apply request"])
def test_slow_and_failed_entries(tmp_path: Path, message: str) -> None:
    def script(server: EtcdProcess) -> int:
        make_calls(server)
        return slow_total(server)

    both = run_on_both(tmp_path, script, flags=["--experimental-warning-apply-duration=1ns"])
    theirs, ours = (
        [comparable(line) for line in lines_of(tmp_path / kind, message) if is_a_clients(line)]
        for kind in ("real", "ours")
    )
    assert ours == theirs
    assert len(ours) == {"apply request took too long": len(CALLS), "failed to apply request": 2}[message]
    assert both.ours >= len(CALLS) and both.theirs >= len(CALLS)
    for kind in ("real", "ours"):
        assert CANARY.decode() not in (tmp_path / kind / "default.log").read_text()


def test_calls_at_level_debug(tmp_path: Path) -> None:
    """Of calls that 3.5.1 does not count, ours that are answered at once are not told."""
    run_on_both(tmp_path, make_calls, flags=["--log-level=debug"])
    theirs, ours = (
        [without_times(line) for line in lines_of(tmp_path / kind, "request stats")] for kind in ("real", "ours")
    )
    counted = [method for method, _ in CALLS if method in ("KV/Put", "KV/Range", "KV/Txn", "KV/DeleteRange")]
    of_kv = [[line for line in lines if line["response type"].endswith(tuple(counted))] for lines in (theirs, ours)]
    assert len(of_kv[0]) == len(counted)
    for line in (*of_kv[0], *of_kv[1]):
        line.pop("response size")  # measured before or after the header is filled in
    assert of_kv[1] == of_kv[0]
    assert {line["level"] for line in ours} == {"debug"}
    # 3.5.1 shows values in another line of that level; that is no example to us.
    assert CANARY.decode() not in (tmp_path / "ours" / "default.log").read_text()


def test_a_slow_call_is_a_warning(tmp_path: Path) -> None:
    """The limit can be set, as in 3.6; the first names a method that etcd does not count."""
    flags = ["--warning-unary-request-duration=1ns"]
    with start_etcd(tmp_path, binary=ours_binary("etcd"), flags=flags) as server:
        make_calls(server)
    lines = lines_of(tmp_path, "request stats")
    assert [line["response type"].rpartition("KV/")[2] for line in lines][1:3] == ["Put", "Put"]
    assert {line["level"] for line in lines} == {"warn"}
    assert CANARY.decode() not in (tmp_path / "default.log").read_text()


def slow_total(server: EtcdProcess) -> int:
    """Return etcd_server_slow_apply_total; health checks read, too, so it is not the same twice."""
    connection = http.client.HTTPConnection(server.endpoint, timeout=PATIENCE_SECONDS)
    try:
        connection.request("GET", "/metrics")
        found = re.search(r"^etcd_server_slow_apply_total (\d+)", connection.getresponse().read().decode(), re.M)
        assert found is not None
        return int(found[1])
    finally:
        connection.close()
