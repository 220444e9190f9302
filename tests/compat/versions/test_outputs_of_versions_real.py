"""With ETCDCTL_BEHAVE_AS, our etcdctl and etcdutl print what those of Go's etcd 3.6 and 3.7 print."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdkit.client.rpc import RpcClient, method
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.harness import clean_environment, free_port, start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

LEASE = 0x2A
LINES = """
    endpoint status
    endpoint status -w table
    endpoint status -w json
    endpoint status -w fields --hex
    endpoint hashkv -w table
    endpoint hashkv -w json
    endpoint hashkv -w fields
    endpoint hashkv -w table --rev=100
    member list -w fields --hex
    member list -w json --hex --consistency=s
    lease list -w fields --hex
    get a z -w fields --hex
    get a z --min-mod-rev=4 --max-create-rev=2
    get a z --max-mod-rev=3 --min-create-rev=3 -w json --hex
    get a z --min-mod-rev=3 --max-mod-rev=2
    get a --max-recv-bytes=5
    del x y --range
    watch z a -w json
    role get root
    etcdutl snapshot status saved.db -w table
    etcdutl snapshot status saved.db -w json
    etcdutl snapshot status saved.db -w fields
""".strip().splitlines()
# etcdutl 3.6 cannot hash keys that have a lease.
LINES_OF_3_7 = [
    "get a z --stream -w json",
    "get a z --stream --limit=1 -w fields",
    "get a --stream --rev=100",
    "etcdutl hashkv saved.db -w table",
]


class Pair:
    """Go's programs of one version and ours, with a member of that version."""

    def __init__(self, version: str, endpoint: str, folder: Path) -> None:
        self.version = version
        self.endpoint = endpoint
        self.folder = folder

    def run(self, line: str, *, is_ours: bool) -> tuple[int, str, str]:
        words = line.split()
        name = words.pop(0) if words[0] == "etcdutl" else "etcdctl"
        if name == "etcdctl":
            words += [f"--endpoints={self.endpoint}", "--command-timeout=60s", "--dial-timeout=60s"]
        done = subprocess.run(
            [ours_binary(name) if is_ours else go_etcd(self.version) / name, *words],
            capture_output=True,
            encoding="utf-8",
            cwd=self.folder,
            env=clean_environment({"ETCDCTL_BEHAVE_AS": self.version[:3]} if is_ours else None),
            timeout=PATIENCE_SECONDS,
        )
        errors = re.sub(
            r'(?m)^(\{"level":"(info|warn)".*"msg":"(?!unrecognized)|\d{4}-\S+\tinfo\t).*\n', "", done.stderr
        )
        return done.returncode, re.sub(r"took [\d.]+.?s$", "took DURATION", done.stdout), errors

    def check(self, line: str) -> str:
        """Compare the two; return the output."""
        before, ours = self.run(line, is_ours=False), self.run(line, is_ours=True)
        # The member's size and index may change in between.
        assert ours == (before if ours == before else self.run(line, is_ours=False))
        return ours[1] + ours[2]


@pytest.fixture(scope="module", params=["3.6.18", "3.7.5"])
def pair(request, tmp_path_factory) -> Iterator[Pair]:
    folder = tmp_path_factory.mktemp("outputs")
    binary = go_etcd(request.param) / "etcd"
    with (
        start_etcd(folder, binary=binary) as member,
        RpcClient([member.endpoint], command_timeout=PATIENCE_SECONDS) as client,
    ):
        client.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(ID=LEASE, TTL=100_000))
        for key, value in ((b"a", b"1"), (b"b", b"\x7f"), (b"a", b"2"), (b"gone", b"3")):
            client.kv.put(key, value)
        client.call(method.KV_PUT, rpc.PutRequest(key=b"leased", lease=LEASE))
        client.kv.delete(b"gone")
        pair = Pair(request.param, member.endpoint, folder)
        for line in ("role add root", "snapshot save saved.db"):
            assert pair.run(line, is_ours=False)[0] == 0
        wait_until(lambda: client.maintenance.status().storageVersion, "the storage version")
        yield pair


@pytest.mark.parametrize("line", LINES, ids=str.strip)
def test_outputs_are_alike(pair: Pair, line: str) -> None:
    assert pair.check(line)


def test_what_only_3_7_has(pair: Pair) -> None:
    if pair.version == "3.7.5":
        for line in LINES_OF_3_7:
            assert pair.check(line)
    else:
        code, _, error = pair.run("get a --stream", is_ours=True)
        assert code == 1 and "unknown method RangeStream" in error


def test_maintenance_is_reported_alike(pair: Pair) -> None:
    assert "took DURATION" in pair.check("defrag")
    assert "Server version" in pair.check("snapshot save again.db")


def test_changes_of_members_are_printed_alike(pair: Pair) -> None:
    outputs = []
    for is_ours in (False, True):
        # An id comes from the URL and the second, and a removed one is refused.
        url = f"http://127.0.0.1:{free_port()}"
        code, added, error = pair.run(f"member add new --learner --peer-urls={url}", is_ours=is_ours)
        assert code == 0, error
        added = added.replace(url, "URL")
        member_id = added.split()[1]
        pair.check("member list -w json --hex")
        removed = pair.run(f"member remove {member_id} -w json --hex", is_ours=is_ours)[1]
        # The members are in the order of their ids, and that of the new one is random.
        added = re.sub(r'(?<=ETCD_INITIAL_CLUSTER=")[^"]*', lambda found: ",".join(sorted(found[0].split(","))), added)
        outputs.append((re.sub(r"Member +\w+", "Member ID", added), removed))

    assert outputs[1] == outputs[0]
    assert "as learner" in outputs[1][0]


def test_we_have_their_flags(pair: Pair) -> None:
    def flags(line: str, is_ours: bool) -> set[str]:
        return set(re.findall(r"(?m)^  (?:-\w, |    )(--[\w-]+)", pair.run(line, is_ours=is_ours)[1]))

    for line in ("get --help", "del --help", "member list --help", "etcdutl --help"):
        assert set() < flags(line, False) <= flags(line, True)
    if pair.version == "3.7.5":
        # Without the descriptions, which are our own.
        theirs, ours = (
            re.sub(r"(?m)^( {2,6}\S.*?   +)\S.*?( \(default .*\))?$", r"\1\2", pair.run("options", is_ours=is_ours)[1])
            for is_ours in (False, True)
        )
        assert ours == theirs
