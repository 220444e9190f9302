"""Clusters and faults for the tests of self-repair."""

import os
import re
from contextlib import closing, suppress
from pathlib import Path

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema import buckets
from tests.support.compat.both import Client
from tests.support.harness import read_page
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

GATE_OFF = "--feature-gates=SelfRepair=false"
INSTALLED = "self-repair: installed a peer's snapshot"
REBUILT = "self-repair: rebuilding the store from the WAL"
WAITING = "self-repair: waiting for a donor"
CONFIRMED = "self-repair: the peers confirm the new store"
UNCONFIRMED = "self-repair: no peer confirms the new store"
FLAGS = ["--snapshot-count=10", "--strict-reconfig-check=false"]


def start_cluster(tmp_path, size=3, *, others=(), flags=(), **options):
    """The last members run the programs in `others`."""
    binaries = [ours_binary("etcd")] * (size - len(others)) + list(others)
    return start_etcd_cluster(tmp_path, size, binaries=binaries, flags=[*FLAGS, *flags], **options)


def store_of(member):
    return member.data_dir / "member/snap/db"


def link_store(member):
    """Leave the files as an upgrade does if `member/store` is a volume. Return that directory."""
    member.stop()
    volume = member.data_dir / "member/store"
    volume.mkdir()
    store_of(member).rename(volume / "db")
    store_of(member).symlink_to("../store/db")
    return volume


def old_store_of(member):
    return member.data_dir / "member/corrupt/db"


def forget_history(member):
    """Reset its daily limit. With the sign of an import, it does not rely on its short WAL, and needs a peer."""
    store_of(member).with_name("db.imported").write_text("old")
    (member.data_dir / "member/allow-repairs").touch()


def accept_store(member):
    (member.data_dir / "member/accept-store").touch()


def diverge(member):
    """Give its first key another value, with right checksums."""
    member.stop()
    with closing(Backend.open(member.data_dir / "member")) as backend:
        key, value = next(iter(backend.scan(buckets.KEY, b"", None)))
        backend.put(buckets.KEY, key, value.replace(b"value", b"wrong"))
        backend.end_batch()
        backend.flush()


def truncate_store(member):
    member.stop()
    os.truncate(store_of(member), 10_000)


def break_store(member):
    truncate_store(member)
    forget_history(member)


def open_files(pid):
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            yield os.readlink(link)


def read_files(member):
    files = [path for path in member.data_dir.rglob("*") if path.is_file() and not path.name.endswith("lock")]
    return {path: hash(path.read_bytes()) for path in files}


def put_keys(cluster, member, prefix, count=25):
    with cluster.client(member) as client:
        for number in range(count):
            key = f"{prefix}/{number}".encode()
            wait_until(lambda key=key: client.kv.put(key, b"value of " + key), ignoring=EtcdError)


def read_keys(cluster, member, **options):
    with cluster.client(member, timeout=5) as client:
        found = wait_until(lambda: client.kv.get(b"", prefix=True, **options), ignoring=EtcdError)
    return {kv.key: (kv.value, kv.mod_revision) for kv in found.kvs}


def check_same_keys(cluster, count):
    first, *others = [read_keys(cluster, member) for member in cluster.members]
    assert len(first) == count and all(other == first for other in others)


def start_until(member, text):
    """Start the member, and wait until it logs the text once more."""
    before = member.count(text)
    member.start(wait=False)
    wait_until(lambda: member.count(text) > before, member.running.log_tail, needs=member.running.process)


def run_to_exit(member):
    """Return the exit status and the log of one start."""
    before = member.log_path.stat().st_size
    member.start(wait=False)
    code = member.running.process.wait(PATIENCE_SECONDS)
    member.stop()
    return code, member.log_path.read_bytes()[before:].decode()


def count_repairs(member):
    return read_metric(member, "etcdkit_self_repairs_total")


def read_metric(member, name):
    page = read_page(f"{member.client_url}/metrics", timeout=PATIENCE_SECONDS)[1]
    return int(re.search(rf"^{name} (\d+)", page.decode(), re.MULTILINE)[1])


def wait_committed(member):
    """Wait until the store has all earlier writes. This puts the key `last`."""
    metric = "etcd_disk_backend_commit_duration_seconds_count"
    for _ in range(2):  # the first commit may have begun before the last write
        before = read_metric(member, metric)
        with Client(member.endpoint) as client:
            client.call("KV/Put", pb.PutRequest(key=b"last", value=b"0"), pb.PutResponse)
        wait_until(lambda before=before: read_metric(member, metric) != before, "a commit")
