"""How members of clusters of several come to life: a real three-member cluster is the judge.

Its logs must begin with what we would write; whom it refuses we refuse in the same words; what we force to be alone a
real etcd takes for a cluster of one.
"""

import asyncio
import json
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, Final

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.discovery.v2 import V2Discovery
from etcdkit.embed.discovery.v3 import discover_v3
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.join import join
from etcdkit.pb import etcdserver_pb2
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.server.bootstrap.recover import Identity, recover
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.storage.wal import WalContents, WalSnapshot, read_contents
from etcdkit.transport.http1.fetch import fetch
from tests.support.etcdctl import real_ctl
from tests.support.harness import EtcdProcess, clean_environment, free_port, read_page, start_etcd, wait_until_healthy
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary
from tests.support.server.forcing import force_recovered

pytestmark = pytest.mark.slow(order=5)

TOKEN: Final = "a-token"


class Cluster:
    """Three real members."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.urls = {f"m{number}": (f"http://127.0.0.1:{free_port()}",) for number in (1, 2, 3)}
        self.members: dict[str, EtcdProcess] = {}

    @property
    def flag(self) -> str:
        return ",".join(f"{name}={url}" for name, urls in self.urls.items() for url in urls)

    def start(self, stack: ExitStack) -> None:
        for name, urls in self.urls.items():
            self.members[name] = stack.enter_context(
                start_etcd(
                    self.folder,
                    binary=reference_binary("etcd"),
                    name=name,
                    peer_port=int(urls[0].rpartition(":")[2]),
                    initial_cluster=self.flag,
                    cluster_token=TOKEN,
                    flags=("--enable-v2",),
                    wait=False,
                )
            )
        for member in self.members.values():
            wait_until_healthy(member)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster for all who only ask it."""
    with ExitStack() as stack:
        cluster = Cluster(tmp_path_factory.mktemp("cluster"))
        cluster.start(stack)
        yield cluster


def read_wal(data_dir: Path) -> WalContents:
    return read_contents(str(data_dir / "member" / "wal"), WalSnapshot())


def ids_of(contents: WalContents) -> tuple[int, int]:
    metadata = etcdserver_pb2.Metadata.FromString(contents.metadata)
    return metadata.NodeID, metadata.ClusterID


@pytest.mark.parametrize("name", ["m1", "m2", "m3"])
def test_a_founding_is_the_same_byte_by_byte(cluster: Cluster, name: str) -> None:
    theirs = read_wal(cluster.members[name].data_dir)

    ours = plan_new_cluster(cluster.urls, name, TOKEN)

    assert ids_of(theirs) == (ours.member_id, ours.cluster_id)
    assert [entry.encode() for entry in theirs.entries[:3]] == [entry.encode() for entry in ours.entries()]


# -- whom it refuses: the name, the flags besides, with {free} for a peer URL that is nobody's and {m1} for a known one

REFUSALS: Final = {
    "one too many": ("m4", "--initial-cluster={cluster},m4={free} --initial-cluster-state=existing"),
    "another place": ("m3", "--initial-cluster=m1={m1},m2={m2},m3={free} --initial-cluster-state=existing"),
    "already served": ("m1", "--initial-cluster={cluster} --initial-advertise-peer-urls={m1}"),
    "not among them": ("m9", "--initial-cluster={cluster} --initial-cluster-state=existing"),
    "nobody there": ("m9", "--initial-cluster=m1={nobody},m9={free} --initial-cluster-state=existing"),
    "alone": ("m9", "--initial-cluster=m9={free} --initial-cluster-state=existing"),
    "one url twice": ("m9", "--initial-cluster=m1={free},m9={free} --initial-cluster-state=existing"),
    "no such token": ("m9", "--discovery={client}/v2/keys/nope/nope"),
    "no size": ("m9", "--discovery={client}/v2/keys/dir/nosize"),
    "bad size": ("m9", "--discovery={client}/v2/keys/dir/badsize"),
    "full": ("m9", "--discovery={client}/v2/keys/dir/full --discovery-fallback=exit"),
    "a bad registration": ("m9", "--discovery={client}/v2/keys/dir/badurl"),
    "a name twice": ("m9", "--discovery={client}/v2/keys/dir/name"),
    "a url twice": ("m9", "--discovery={client}/v2/keys/dir/url"),
    "no v2 keys": ("m9", "--discovery={client}/version"),
    "no etcd": ("m9", "--discovery={client}/nothing/here"),
    "a proxy that is none": ("m9", "--discovery={client}/v2/keys/x --discovery-proxy=http://a%zz"),
    "discovery and existing": ("m9", "--discovery={client}/v2/keys/x --initial-cluster-state=existing"),
}
KEYS: Final = {
    "nosize/x": "x",
    "badsize/_config/size": "x",
    "full/_config/size": "1",
    "full/1": "m1=http://127.0.0.1:1",
    "badurl/_config/size": "2",
    "badurl/1": "m1",
    "name/_config/size": "2",
    "name/1": "m9=http://127.0.0.1:1",
    "url/_config/size": "2",
    "url/1": "m1={free}",
}
# Go's words for what the network did.
NETWORK: Final = frozenset({"failed to get cluster response"})
# Each start on h2 has this warning.
ON_H2: Final = "HTTP/2 runs in pure Python"


@pytest.mark.parametrize("case", REFUSALS)
def test_who_is_refused_is_told_the_same(cluster: Cluster, tmp_path: Path, case: str) -> None:
    name, flags = REFUSALS[case]
    free = f"http://127.0.0.1:{free_port()}"
    words = {
        "cluster": cluster.flag,
        "free": free,
        "nobody": f"http://127.0.0.1:{free_port()}",
        "client": cluster.members["m1"].client_url,
        **{member: urls[0] for member, urls in cluster.urls.items()},
    }
    seen = []
    for kind, binary in (("real", reference_binary("etcd")), ("ours", ours_binary("etcd"))):
        (tmp_path / kind).mkdir()
        token = f"{case}-{kind}".replace(" ", "")
        put_keys(cluster, token, free)
        arguments = [flag.format(**words).replace("/dir/", f"/{token}/") for flag in flags.split()]
        if "--initial-advertise-peer-urls" not in flags:
            arguments.append(f"--initial-advertise-peer-urls={free}")
        seen.append([line.replace(token, "dir") for line in complaints(binary, name, free, arguments, tmp_path / kind)])

    if case == "already served":  # ours adds the way out to upstream's text
        advice = re.compile(r"\. To replace this member, .* --initial-cluster-state=existing")
        assert advice.search(seen[1][-1])
        seen[1] = [advice.sub("", line) for line in seen[1]]
    assert seen[1] == seen[0]
    assert seen[0], "it did start"


def put_keys(cluster: Cluster, token: str, free: str) -> None:
    """Fill token directories for one program: what one registers must not be there for the other."""

    async def put() -> None:
        for key, value in KEYS.items():
            url = f"{cluster.members['m1'].client_url}/v2/keys/{token}/{key}?value={value.format(free=free)}"
            assert (await fetch(url, method="PUT", timeout_seconds=PATIENCE_SECONDS)).status == 201

    asyncio.run(put())


def complaints(binary: Path, name: str, peer_url: str, flags: list[str], folder: Path) -> list[str]:
    """Start a member that must not come to life; return what its log has above `info`."""
    client_url = f"http://127.0.0.1:{free_port()}"
    command = [
        str(binary),
        f"--name={name}",
        "--data-dir=data",
        f"--listen-client-urls={client_url}",
        f"--advertise-client-urls={client_url}",
        f"--listen-peer-urls={peer_url}",
        f"--initial-cluster-token={TOKEN}",
        *flags,
    ]
    done = subprocess.run(
        command,
        cwd=folder,
        env=clean_environment(),
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    assert done.returncode == 1, done.stderr
    entries = [json.loads(line) for line in done.stderr.splitlines() if ON_H2 not in line]
    return [json.dumps(without_noise(entry)) for entry in entries if entry["level"] != "info"]


def without_noise(entry: dict[str, Any]) -> dict[str, Any]:
    kept = {name: value for name, value in entry.items() if name not in ("level", "ts", "caller", "stacktrace")}
    if kept["msg"] in NETWORK:
        del kept["error"]
    elif "error" in kept:
        # Go walks through a map, in any order; and an index of the v2 keys counts all changes.
        members = sorted(re.findall(r"&{ID:.*?}}", kept["error"]))
        text = re.sub(
            r"(Members:\[).*?(\] Removed)", lambda match: match[1] + " ".join(members) + match[2], kept["error"]
        )
        kept["error"] = re.sub(r"\[\d+\]\)$", "[])", text)
    return kept


def test_a_place_in_the_cluster_is_found(cluster: Cluster, tmp_path: Path) -> None:
    """The member is announced first, as an operator does; a real one with the same flags takes the same ids."""
    free = f"http://127.0.0.1:{free_port()}"
    add = [
        str(reference_binary("etcdctl")),
        f"--endpoints={cluster.members['m1'].endpoint}",
        "member",
        "add",
        "m4",
        f"--peer-urls={free}",
        "--learner",
    ]
    deadline = time.monotonic() + PATIENCE_SECONDS
    while (done := subprocess.run(add, env=clean_environment(), capture_output=True, text=True)).returncode:
        # Members refuse that until they have been connected with each other for 5 s.
        assert "unhealthy cluster" in done.stderr and time.monotonic() < deadline, done.stderr
        time.sleep(0.2)
    lists = [f"{member.peer_url}/members" for member in cluster.members.values()]  # a follower may apply it later
    wait_until(lambda: all(free.encode() in read_page(url, timeout=PATIENCE_SECONDS)[1] for url in lists))
    described = {**cluster.urls, "m4": (free,)}
    members = plan_new_cluster(described, "m4", TOKEN).members

    ours = asyncio.run(join(members, "m4", silent_logger(), fetch))
    flag = f"{cluster.flag},m4={free}"
    with start_etcd(
        tmp_path,
        binary=reference_binary("etcd"),
        name="m4",
        peer_port=int(free.rpartition(":")[2]),
        initial_cluster=flag,
        cluster_token=TOKEN,
        flags=("--initial-cluster-state=existing",),
    ) as real:
        assert ids_of(read_wal(real.data_dir)) == (ours.member_id, ours.cluster_id)
    assert [member.name for member in ours.remotes if member.client_urls] == [
        member.name for member in ours.members if member.name != "m4"
    ]
    assert next(member for member in ours.remotes if member.id == ours.member_id).is_learner


# -- discovery


def v2_url(cluster: Cluster, token: str) -> str:
    return f"{cluster.members['m1'].client_url}/v2/keys/{token}"


def set_v2_size(cluster: Cluster, token: str, size: int) -> None:
    url = f"{v2_url(cluster, token)}/_config/size?value={size}"
    assert asyncio.run(fetch(url, method="PUT", timeout_seconds=PATIENCE_SECONDS)).status == 201


def test_ours_and_a_real_member_discover_each_other(cluster: Cluster, tmp_path: Path) -> None:
    set_v2_size(cluster, "together", 2)
    url = v2_url(cluster, "together")
    free = f"http://127.0.0.1:{free_port()}"
    ours = plan_new_cluster({"ours": (free,)}, "ours", url)
    discovery = V2Discovery(url, "", ours.member_id, silent_logger())

    real_url = f"http://127.0.0.1:{free_port()}"
    command = [
        str(reference_binary("etcd")),
        "--name=real",
        f"--data-dir={tmp_path / 'data'}",
        f"--listen-client-urls=http://127.0.0.1:{free_port()}",
        "--advertise-client-urls=http://127.0.0.1:1",
        f"--listen-peer-urls={real_url}",
        f"--initial-advertise-peer-urls={real_url}",
        f"--discovery={url}",
    ]
    with (tmp_path / "log").open("wb") as log:
        real = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
    try:
        values, size = asyncio.run(discovery.join(f"ours={free}"))
        assert (sorted(values), size) == ([f"ours={free}", f"real={real_url}"], 2)
        expected = plan_new_cluster({"ours": (free,), "real": (real_url,)}, "real", url)
        wait_until(
            lambda: (tmp_path / "data/member/wal").exists() and len(read_wal(tmp_path / "data").entries) >= 2,
            (tmp_path / "log").read_text,
            pause_seconds=0.01,
        )
        theirs = read_wal(tmp_path / "data")
    finally:
        real.kill()
        real.wait()
    assert ids_of(theirs) == (expected.member_id, expected.cluster_id)
    assert [entry.encode() for entry in theirs.entries[:2]] == [entry.encode() for entry in expected.entries()]


def test_three_of_ours_discover_each_other_in_v3_keys(cluster: Cluster) -> None:
    config = Config(discovery_endpoints=(cluster.members["m1"].endpoint,), discovery_token="v3", discovery="")
    size_key = ["put", "/_etcd/registry/v3/_config/size", "3"]
    real_ctl = [str(reference_binary("etcdctl")), f"--endpoints={cluster.members['m1'].endpoint}"]
    subprocess.run([*real_ctl, *size_key], env=clean_environment(), check=True, capture_output=True)

    async def scenario() -> list[tuple[list[str], int]]:
        existing_cluster = (
            discover_v3(config, number, f"m{number}=http://h:{number}", silent_logger()) for number in (1, 2, 3)
        )
        return await asyncio.gather(*existing_cluster)

    found = asyncio.run(scenario())
    assert found[0] == found[1] == found[2]
    assert sorted(found[0][0]) == ["m1=http://h:1", "m2=http://h:2", "m3=http://h:3"]


# -- alone


@pytest.fixture(scope="module")
def stopped(tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """A cluster that has stopped; m1 was the first to go, and knew that all of its log was committed.

    The last ones elect each other, and leave an entry behind that was never committed: ours keeps it, etcd does not.
    """
    with ExitStack() as stack:
        cluster = Cluster(tmp_path_factory.mktemp("stopped"))
        cluster.start(stack)
        endpoints = ",".join(member.endpoint for member in cluster.members.values())
        second = plan_new_cluster(cluster.urls, "m2", TOKEN).member_id
        move = [str(reference_binary("etcdctl")), f"--endpoints={endpoints}", "move-leader", f"{second:x}"]
        subprocess.run(move, env=clean_environment(), check=True, capture_output=True)
        real_ctl(cluster.members["m1"].endpoint, "put", "a", "1")
        assert (
            real_ctl(cluster.members["m1"].endpoint, "get", "a") == "a\n1\n"
        )  # it has applied all that the leader has
        cluster.members["m1"].stop()
    return cluster


def test_what_is_forced_is_what_a_real_member_forces(stopped: Cluster, tmp_path: Path) -> None:
    source = stopped.members["m1"].data_dir
    before = read_wal(source)
    shutil.copytree(source, tmp_path / "real")
    shutil.copytree(source, tmp_path / "ours")

    with start_etcd(
        tmp_path, binary=reference_binary("etcd"), name="m1", data_dir=tmp_path / "real", flags=("--force-new-cluster",)
    ):
        theirs = read_wal(tmp_path / "real")
    member = tmp_path / "ours" / "member"
    folders = DataDir(member.parent, member / "wal")
    identity = Identity(name="m1", initial_advertise_peer_urls=("http://x:1",), initial_cluster_token="")
    ours = recover(plan_start(folders), identity)
    force_recovered(ours, tmp_path / "store")
    ours.wal.close()

    count = len(before.entries)
    for own, real in zip(ours.entries, theirs.entries[: count + 2], strict=True):
        mark = b"forced by %x" % ours.member_id
        data = real.data + b"\x22%c%b" % (len(mark), mark) if own.index > count else real.data  # as its context
        assert (own.term, own.index, own.type, own.data) == (real.term, real.index, real.type, data)
    assert ours.is_alone and ours.hard_state.commit == count + 2
    # And a real one takes it from there, without being forced.
    with start_etcd(tmp_path, binary=reference_binary("etcd"), name="m1", data_dir=tmp_path / "ours") as real:
        real_ctl = [str(reference_binary("etcdctl")), f"--endpoints={real.endpoint}"]
        listed = subprocess.run(
            [*real_ctl, "member", "list"], env=clean_environment(), check=True, capture_output=True, text=True
        )
        assert len(listed.stdout.splitlines()) == 1


# -- with members of ours that live


def test_ours_joins_a_real_cluster_and_goes_on_alone_when_it_is_forced(tmp_path: Path) -> None:
    ours_port = free_port()
    ours_url = f"http://127.0.0.1:{ours_port}"
    with ExitStack() as stack:
        real = stack.enter_context(start_etcd(tmp_path, binary=reference_binary("etcd"), name="real"))
        real_ctl(real.endpoint, "put", "a", "1")
        real_ctl(real.endpoint, "member", "add", "ours", f"--peer-urls={ours_url}")
        ours = stack.enter_context(
            start_etcd(
                tmp_path,
                name="ours",
                peer_port=ours_port,
                initial_cluster=f"real={real.peer_url},ours={ours_url}",
                flags=("--initial-cluster-state=existing",),
                binary=ours_binary("etcd"),
            )
        )
        assert real_ctl(ours.endpoint, "get", "a") == "a\n1\n"
        real_ctl(ours.endpoint, "put", "b", "2")
        assert real_ctl(ours.endpoint, "member", "list") == real_ctl(real.endpoint, "member", "list")
        assert f"started, ours, {ours_url}, {ours.client_url}, false" in real_ctl(real.endpoint, "member", "list")
        # As a crash: what was acknowledged last is in the log, its commit may not be.
        real.kill()
        ours.kill()

    with start_etcd(tmp_path, name="ours", flags=("--force-new-cluster",), binary=ours_binary("etcd")) as forced:
        assert real_ctl(forced.endpoint, "get", "", "--prefix") == "a\n1\nb\n2\n"
        real_ctl(forced.endpoint, "put", "c", "3")
        assert len(real_ctl(forced.endpoint, "member", "list").splitlines()) == 1
    with start_etcd(tmp_path, name="ours", binary=ours_binary("etcd")) as again:
        assert real_ctl(again.endpoint, "get", "c") == "c\n3\n"


@pytest.mark.parametrize("kind", ["v2", "v3"])
def test_two_of_ours_discover_each_other_and_are_a_cluster(cluster: Cluster, tmp_path: Path, kind: str) -> None:
    service = cluster.members["m1"]
    if kind == "v2":
        set_v2_size(cluster, "program", 2)
        flags = [f"--discovery={v2_url(cluster, 'program')}"]
    else:
        real_ctl(service.endpoint, "put", "/_etcd/registry/program/_config/size", "2")
        flags = ["--discovery-token=program", f"--discovery-endpoints={service.endpoint}"]
    start = partial(start_etcd, binary=ours_binary("etcd"), initial_cluster="", flags=flags, wait=False)
    with start(tmp_path, name="a") as first, start(tmp_path, name="b") as second:
        members = first, second
        for running in members:
            wait_until_healthy(running)
        real_ctl(members[0].endpoint, "put", "a", "1")
        assert real_ctl(members[1].endpoint, "get", "a") == "a\n1\n"
        assert sorted(line.split(", ")[2] for line in real_ctl(members[0].endpoint, "member", "list").splitlines()) == [
            "a",
            "b",
        ]
