"""Data that a release wrote: data directories and backups, with what its member answered about them.

    python -m tests.released.stored_data NAME BIN

writes NAME.tar.xz beside this file, with the `etcd`, `etcdctl` and `etcdutl` in the folder BIN. In it are

    stopped.etcd, killed.etcd    a data directory after SIGTERM, and after more writes and SIGKILL
    snapshot.db                  `etcdctl snapshot save`
    full/, incremental/          backup folders, if the release makes them
    copied.etcd                  `etcdutl backup --with-v3`, if the release has it
    expected.json                for each of these, the result of `read_state`
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import RpcClient, method
from etcdkit.pb import rpc_pb2 as rpc
from tests.patience import PATIENCE_SECONDS
from tests.reference import RunningEtcd, clean_environment, start_reference_etcd

FOLDER = Path(__file__).parent
PASSWORD = "secret"
LEASE_ID = 0x1234
LEASE_SECONDS = 1_000_000
COMPACTED_AT = 10
# So that a data directory has a .snap file, and entries after it.
FLAGS = ("--snapshot-count=25", "--bcrypt-cost=4")
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def connect(member: RunningEtcd, user: str = "root") -> RpcClient:
    """Return a client as soon as the member serves. /health does not tell that while an alarm is raised."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        client = RpcClient(
            [member.endpoint], user=user.encode(), password=PASSWORD.encode(), command_timeout=PATIENCE_SECONDS
        )
        try:
            client.kv.get(b"/app/")
            return client
        except EtcdError:
            client.close()
            if member.process.poll() is not None or time.monotonic() > deadline:
                raise
        time.sleep(0.02)


def read_state(member: RunningEtcd) -> dict[str, object]:
    """Return all that a member holds, as JSON values."""
    with connect(member) as client:

        def keys_at(revision: int) -> list[object]:
            found = client.kv.get(b"\0", range_end=b"\0", revision=revision).kvs
            return [
                [kv.key.hex(), kv.value.hex(), kv.create_revision, kv.mod_revision, kv.version, kv.lease]
                for kv in found
            ]

        hashed, lease = client.maintenance.hash_kv(), client.lease.time_to_live(LEASE_ID, keys=True)
        role = client.call(method.ROLE_GET, rpc.AuthRoleGetRequest(role=b"reader"))
        return {
            "revision": hashed.header.revision,
            "hash": [hashed.hash, hashed.compact_revision],
            "keys": keys_at(0),
            "old keys": keys_at(COMPACTED_AT),
            "lease": [lease.grantedTTL, sorted(key.hex() for key in lease.keys)],
            "users": [name.decode() for name in client.call(method.USER_LIST, rpc.AuthUserListRequest()).users],
            "role": [each.SerializeToString().hex() for each in role.perm],
            "auth": client.call(method.AUTH_STATUS, rpc.AuthStatusRequest()).enabled,
            "alarms": [each.alarm for each in client.maintenance.alarms().alarms],
            "v2": sorted(v2_keys(call_v2(member, "GET", "/?recursive=true").get("node", {}))),
        }


def call_v2(member: RunningEtcd, verb: str, path: str) -> dict:
    """Return the response; nothing if the member has no v2 API."""
    request = urllib.request.Request(f"{member.client_url}/v2/keys{path}", method=verb)
    try:
        with DIRECT.open(request, timeout=PATIENCE_SECONDS) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            assert error.code == 404, error
        return {}


def v2_keys(node: dict) -> list[list[object]]:
    own = [[node["key"], node.get("value", ""), node["modifiedIndex"]]] if "key" in node else []
    return own + [found for child in node.get("nodes", []) for found in v2_keys(child)]


def run(program: Path, *words: object) -> str:
    done = subprocess.run([program, *map(str, words)], env=clean_environment(), capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def fill(member: RunningEtcd, etcdctl: Path) -> None:
    with RpcClient([member.endpoint], command_timeout=PATIENCE_SECONDS) as client:
        for number in range(30):
            client.kv.put(b"/app/%d" % (number % 7), b"value %d" % number)
        client.kv.delete(b"/app/3")
        client.kv.put(b"\xff\0binary", bytes(range(256)))
        client.kv.put("/größe".encode(), b"")
        client.lease.grant(LEASE_SECONDS, LEASE_ID)
        client.kv.put(b"/leased", b"alive", lease=LEASE_ID)
        client.kv.compact(COMPACTED_AT, physical=True)
    for path in ("/v2/a?value=1", "/v2/folder/b?value=2", "/v2/empty?dir=true"):
        call_v2(member, "PUT", path)
    for line in (
        f"user add root:{PASSWORD}",
        "user grant-role root root",
        f"user add alice:{PASSWORD}",
        "role add reader",
        "role grant-permission reader --prefix read /app/",
        "user grant-role alice reader",
        "auth enable",
    ):
        run(etcdctl, f"--endpoints={member.endpoint}", *line.split())


def write_more(member: RunningEtcd, name: str, *, raises_alarm: bool = False) -> None:
    with connect(member) as client:
        client.maintenance.disarm()
        client.kv.put(f"/app/{name}".encode(), b"first")
        client.kv.put(f"/app/{name}".encode(), b"second")
        client.kv.put(f"/gone/{name}".encode(), b"")
        client.kv.delete(f"/gone/{name}".encode())
        call_v2(member, "PUT", f"/v2/{name}?value=3")
        if raises_alarm:
            own_id = client.maintenance.status().header.member_id
            request = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=own_id, alarm=rpc.NOSPACE)
            client.call(method.MAINTENANCE_ALARM, request)


def write_data(programs: Path, logs: Path, out: Path) -> dict[str, object]:
    etcd, etcdctl, etcdutl = (programs / name for name in ("etcd", "etcdctl", "etcdutl"))
    expected = {}
    with start_reference_etcd(logs, binary=etcd, data_dir=out / "killed.etcd", flags=FLAGS) as member:

        def save(name: str, *flags: str) -> None:
            login = [f"--endpoints={member.endpoint}", f"--user=root:{PASSWORD}"]
            run(etcdctl, *login, "snapshot", "save", *flags, out / name)
            expected[name] = read_state(member) | {"v2": []}  # as in etcd, a snapshot has no v2 keys

        fill(member, etcdctl)
        save("snapshot.db")
        if "--incremental" in run(etcdctl, "snapshot", "save", "--help"):
            for name in ("one", "two", "three"):
                write_more(member, name)
                save("full", "--keep=2")
                save("incremental", "--incremental")
        write_more(member, "stopped", raises_alarm=True)
        expected["stopped.etcd"] = read_state(member)
    shutil.copytree(out / "killed.etcd", out / "stopped.etcd")
    if "backup" in run(etcdutl, "--help"):
        run(etcdutl, "backup", "--with-v3", f"--data-dir={out}/stopped.etcd", f"--backup-dir={out}/copied.etcd")
        expected["copied.etcd"] = expected["stopped.etcd"]
    # The store is not committed after the start, so the last writes are only in the log.
    flags = [*FLAGS, "--backend-batch-interval=1h"]
    with start_reference_etcd(logs, binary=etcd, data_dir=out / "killed.etcd", flags=flags, wait=False) as member:
        write_more(member, "killed", raises_alarm=True)
        expected["killed.etcd"] = read_state(member)
        member.kill()
    return expected


def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


def main(name: str, programs: Path) -> None:
    with tempfile.TemporaryDirectory() as logs, tempfile.TemporaryDirectory() as folder:
        out = Path(folder)
        (out / "expected.json").write_text(json.dumps(write_data(programs, Path(logs), out)))
        with tarfile.open(FOLDER / f"{name}.tar.xz", "w:xz", preset=2) as archive:
            archive.add(out, ".", filter=without_owner)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).absolute())
