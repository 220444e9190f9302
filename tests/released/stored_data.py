"""Data that a release wrote: data directories and backups, with what its member answered about them.

    python -m tests.released.stored_data NAME BIN

writes NAME.tar.xz beside this file, with the `etcd`, `etcdctl` and `etcdutl` in the folder BIN. In it are

    stopped.etcd, killed.etcd    a data directory after SIGTERM, and after more writes and SIGKILL
    snapshot.db                  `etcdctl snapshot save`
    full/, incremental/          backup folders
    copied.etcd                  `etcdutl backup --with-v3`
    restored.etcd                a restored snapshot of three members, before its first start
    histories/                   a backup folder with two histories
    3.6.etcd, 3.6.db, 3.7...     a data directory after SIGKILL and a snapshot, with `--behave-as`
    auto-join/                   two of three founders' data directories
    aged.etcd                    a data directory whose tree of free pages has several levels
    expected.json                for each of these, the result of `read_state`

The archives of older releases have fewer parts. `test_stored_data.py` lists them.
"""

import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import RpcClient, method
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.harness import EtcdProcess, clean_environment, start_etcd, wait_until_healthy
from tests.support.patience import PATIENCE_SECONDS

FOLDER = Path(__file__).parent
PASSWORD = "secret"
LEASE_ID = 0x1234
LEASE_SECONDS = 1_000_000
COMPACTED_AT = 10
# So that a data directory has a .snap file, and entries after it.
FLAGS = ("--snapshot-count=25", "--bcrypt-cost=4")
OPEN_V2 = "--enable-v2=true"  # authentication would close the v2 API; 3.6 and 3.7 refuse the flag
# A data directory keeps its peer URLs. Unlike a port, a socket in the working directory is free at each later start.
PEER_URLS = {name: f"unix://{name}:2380" for name in ("m1", "m2", "m3")}
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def connect(member: EtcdProcess, user: str = "root") -> RpcClient:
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


def read_state(member: EtcdProcess) -> dict[str, object]:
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
            "old keys": keys_at(max(COMPACTED_AT, hashed.compact_revision)),
            "lease": [lease.grantedTTL, sorted(key.hex() for key in lease.keys)],
            "users": [name.decode() for name in client.call(method.USER_LIST, rpc.AuthUserListRequest()).users],
            "role": [each.SerializeToString().hex() for each in role.perm],
            "auth": client.call(method.AUTH_STATUS, rpc.AuthStatusRequest()).enabled,
            "alarms": [each.alarm for each in client.maintenance.alarms().alarms],
            "v2": sorted(v2_keys(call_v2(member, "GET", "/?recursive=true").get("node", {}))),
        }


def call_v2(member: EtcdProcess, verb: str, path: str) -> dict:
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


def fill(member: EtcdProcess, etcdctl: Path) -> None:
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


def write_more(member: EtcdProcess, name: str, *, raises_alarm: bool = False) -> None:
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


def save(etcdctl: Path, member: EtcdProcess, target: Path, *flags: str) -> dict[str, object]:
    """Run `snapshot save`; return the state that a restore must give."""
    run(etcdctl, f"--endpoints={member.endpoint}", f"--user=root:{PASSWORD}", "snapshot", "save", *flags, target)
    return read_state(member)


def save_history(etcdctl: Path, member: EtcdProcess, folder: Path, names: list[str]) -> dict[str, object]:
    """Write and save once for each name. Only the first archive is a full one, so only it has v2 keys."""
    states = []
    for name in names:
        write_more(member, name)
        states.append(save(etcdctl, member, folder, "--incremental", "--allow-missing-v2"))
    return states[-1] | {"v2": states[0]["v2"]}


def write_data(programs: Path, logs: Path, out: Path) -> dict[str, object]:
    etcd, etcdctl, etcdutl = (programs / name for name in ("etcd", "etcdctl", "etcdutl"))
    expected, flags = {}, [*FLAGS, OPEN_V2]
    with start_etcd(logs, binary=etcd, data_dir=out / "killed.etcd", flags=flags) as member:
        fill(member, etcdctl)
        expected["snapshot.db"] = save(etcdctl, member, out / "snapshot.db")
        expected["incremental"] = save_history(etcdctl, member, out / "incremental", ["one", "two", "three"])
        for name in ("first", "second", "third"):
            write_more(member, name)
            expected["full"] = save(etcdctl, member, out / "full", "--keep=2")
        write_more(member, "stopped", raises_alarm=True)
        expected["stopped.etcd"] = read_state(member)
    shutil.copytree(out / "killed.etcd", out / "stopped.etcd")
    run(etcdutl, "backup", "--with-v3", f"--data-dir={out}/stopped.etcd", f"--backup-dir={out}/copied.etcd")
    expected["copied.etcd"] = expected["stopped.etcd"]
    # The store is not committed after the start, so the last writes are only in the log.
    flags = [*flags, "--backend-batch-interval=1h"]
    with start_etcd(logs, binary=etcd, data_dir=out / "killed.etcd", flags=flags, wait=False) as member:
        write_more(member, "killed", raises_alarm=True)
        expected["killed.etcd"] = read_state(member)
        member.kill()
    expected |= {"histories:1": expected["incremental"], "histories:2": write_second_history(programs, logs, out)}
    expected["aged.etcd"] = write_aged(programs, logs, out / "aged.etcd")
    for version in ("3.6", "3.7"):
        expected |= write_as(version, programs, logs, out)
    expected["auto-join"] = write_auto_join(programs, logs, out / "auto-join")
    expected["restored.etcd"] = write_restored(programs, logs, out / "restored.etcd")
    return expected


def write_second_history(programs: Path, logs: Path, out: Path) -> dict[str, object]:
    """Restore the first snapshot, so that other changes get the revisions that the archives have already."""
    shutil.copytree(out / "incremental", out / "histories")
    words = ["snapshot", "restore", out / "snapshot.db", f"--data-dir={logs}/restored.etcd", "--bump-revision=0"]
    run(programs / "etcdutl", *words)
    flags = [*FLAGS, OPEN_V2]
    with start_etcd(logs, binary=programs / "etcd", name="restored", flags=flags) as member:
        return save_history(programs / "etcdctl", member, out / "histories", ["four", "five"])


def write_restored(programs: Path, logs: Path, data_dir: Path) -> dict[str, object]:
    """Restore the founders' snapshot. A first start changes the directory, so a copy of it gives the state."""
    run(programs / "etcdutl", "snapshot", "restore", logs / "founders.db", f"--data-dir={data_dir}")
    copy = shutil.copytree(data_dir, logs / "started.etcd")
    with start_etcd(logs, binary=programs / "etcd", data_dir=copy, flags=[*FLAGS, OPEN_V2]) as member:
        return read_state(member)


def write_aged(programs: Path, logs: Path, data_dir: Path) -> dict[str, object]:
    """Free many pages at once. LMDB reuses those first, so the records of later commits collect in its free tree."""
    flags = ["--bcrypt-cost=4", "--backend-batch-interval=1ms", OPEN_V2]
    with start_etcd(logs, binary=programs / "etcd", data_dir=data_dir, flags=flags) as member:
        fill(member, programs / "etcdctl")
        with connect(member) as client:
            for _ in range(30):
                client.kv.put(b"/large", bytes(1_000_000))
            client.kv.compact(client.kv.put(b"/large", b"").header.revision, physical=True)
            for number in range(600):
                client.kv.put(b"/small", b"%d" % number)
                time.sleep(0.01)  # a commit for each
        write_more(member, "aged", raises_alarm=True)
        return read_state(member)


def write_as(version: str, programs: Path, logs: Path, out: Path) -> dict[str, object]:
    flags, data_dir = [*FLAGS, f"--behave-as={version}"], out / f"{version}.etcd"
    with start_etcd(logs, binary=programs / "etcd", data_dir=data_dir, flags=flags) as member:
        fill(member, programs / "etcdctl")
        expected = {f"{version}.db": save(programs / "etcdctl", member, out / f"{version}.db")}
        write_more(member, "killed", raises_alarm=True)
        expected[data_dir.name] = read_state(member)
        member.kill()
    return expected


@contextmanager
def auto_joined(etcd: Path, logs: Path, folder: Path) -> Iterator[list[EtcdProcess]]:
    """Run three members with `--auto-join` and their data in `folder`. They are healthy when the block begins."""
    (logs / "password").write_text(PASSWORD)
    listed = ",".join(f"{name}={url}" for name, url in PEER_URLS.items())
    joining = [*FLAGS, OPEN_V2, "--auto-join", "--auto-join-user=root", f"--auto-join-password-file={logs}/password"]
    with chdir(logs), ExitStack() as stack:
        members = []
        for name, url in PEER_URLS.items():
            member = start_etcd(
                logs,
                binary=etcd,
                name=name,
                initial_cluster=listed,
                data_dir=folder / f"{name}.etcd",
                flags=[*joining, f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}"],
                wait=False,
            )
            members.append(stack.enter_context(member))
        for member in members:
            wait_until_healthy(member)
        yield members


def read_cluster_state(member: EtcdProcess) -> dict[str, object]:
    with connect(member) as client:
        return read_state(member) | {"cluster": client.maintenance.status().header.cluster_id}


def write_auto_join(programs: Path, logs: Path, folder: Path) -> dict[str, object]:
    with auto_joined(programs / "etcd", logs, folder) as members:
        fill(members[0], programs / "etcdctl")
        write_more(members[0], "joined")
        state = read_cluster_state(members[0])
        save(programs / "etcdctl", members[0], logs / "founders.db")
    shutil.rmtree(folder / "m3.etcd")  # a lost disk: a later release must join the cluster of this one
    return state


def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


def pack(folder: Path, name: str) -> None:
    with tarfile.open(FOLDER / f"{name}.tar.xz", "w:xz", preset=2) as archive:
        archive.add(folder, ".", filter=without_owner)


def main(name: str, programs: Path) -> None:
    with tempfile.TemporaryDirectory() as logs, tempfile.TemporaryDirectory() as folder:
        out = Path(folder)
        (out / "expected.json").write_text(json.dumps(write_data(programs, Path(logs), out)))
        pack(out, name)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).absolute())
