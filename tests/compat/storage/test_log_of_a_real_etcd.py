"""A log that a real etcd wrote, with what only Go writes: each entry is understood, and does the same here."""

from pathlib import Path

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.raft_values import ENTRY_NORMAL, ConfState
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.reader import read_contents
from tests.compat.storage.logged_requests import NESTED_MAX, REQUESTS, nested_put
from tests.support.compat.both import Client
from tests.support.harness import start_etcd
from tests.support.machine import go_etcd
from tests.support.storage.machine import Machine, open_machine

pytestmark = pytest.mark.slow(order=5)


def write_log(server_folder: Path) -> Path:
    real = go_etcd("3.5.37") / "etcd"  # 3.5.1 stores no client URLs
    with start_etcd(server_folder, binary=real) as server, Client(server.endpoint) as client:
        for depth in (1, 50, 51, 52, 100, NESTED_MAX):
            status = client.status("KV/Txn", nested_put(depth))
            assert status == (0, ""), (depth, status)
        for urls, is_learner in [(["http://127.0.0.1:4"], True), ([server.peer_url], False)]:
            request = pb.MemberAddRequest(peerURLs=urls, isLearner=is_learner)
            client.status("Cluster/MemberAdd", request.SerializeToString())
            client.status("KV/Put", pb.PutRequest(key=b"settled").SerializeToString())
        for method, request in REQUESTS:
            client.status(method, request.SerializeToString())
        server.stop()
        return server.data_dir


def apply_log(machine: Machine, directory: Path) -> int:
    entries = read_contents(str(directory / "member" / "wal"), WalSnapshot(0, 0)).entries
    for entry in entries:
        if entry.type == ENTRY_NORMAL:
            while machine.applier.apply_entry(entry) is None:  # a large one needs several turns
                continue
        else:
            machine.applier.apply_conf_change(entry, lambda _: ConfState())
    return len(entries)


def test_every_entry_of_a_real_log_does_the_same_here(tmp_path: Path) -> None:
    directory = write_log(tmp_path)

    with open_machine(tmp_path / "ours") as machine:
        count = apply_log(machine, directory)
        compared = [number for number in buckets.ALL if number not in (buckets.META, buckets.ALARM)]
        ours = {buckets.NAMES[number]: list(machine.backend.scan(number, b"", None)) for number in compared}

    assert count > len(REQUESTS)
    with BoltReader(directory / "member" / "snap" / "db") as reader:
        theirs = {
            buckets.NAMES[number]: [item for items in reader.iterate(buckets.NAMES[number]) for item in items]
            for number in compared
        }
    # Ours counts from nothing here; the first start of a member writes revision 1.
    assert _revision(ours) + 1 == _revision(theirs)
    for name in theirs:
        if name != b"auth":
            assert ours[name] == theirs[name], name
    assert len(theirs[b"authUsers"]) == 3 and len(theirs[b"authRoles"]) == 2 and len(theirs[b"members"]) == 2


def _revision(found: dict[bytes, list[tuple[bytes, bytes]]]) -> int:
    return int.from_bytes(dict(found[b"auth"])[b"authRevision"], "big")
