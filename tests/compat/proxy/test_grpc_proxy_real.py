"""`etcd grpc-proxy`: the real one's words, the same answers as without a proxy, and less work for members."""

import re
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.blocking import BlockingChannel, BlockingStream
from tests.compat.transcript import record
from tests.compat.watching import Player
from tests.support.compat.operations import Operation, generate
from tests.support.compat.proxies import run_command, running_proxy
from tests.support.etcdctl import real_ctl
from tests.support.harness import free_port, start_etcd
from tests.support.harness_cluster import HarnessMember, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)


WATCH = b"/etcdserverpb.Watch/Watch"
WATCHERS = 1000
COMMAND_LINES = (
    "",
    "start --foo",
    "start --resolver-prefix=x",
    "start --listen-addr=x",
    "start --endpoints=",
    "start --cert=x",
)


@contextmanager
def grpc_proxy(folder: Path, endpoints: str, *flags: str) -> Iterator[str]:
    """Run ours before members; yields its address."""
    address = f"127.0.0.1:{free_port()}"
    words = ["grpc-proxy", "start", f"--listen-addr={address}", f"--advertise-client-url={address}"]
    words += [f"--endpoints={endpoints}", *flags]
    with running_proxy(ours_binary("etcd"), words, folder / "proxy.log", ready="started gRPC proxy"):
        yield address


def get(url: str) -> str:
    with urllib.request.urlopen(url, timeout=PATIENCE_SECONDS) as answer:
        return str(answer.read().decode())


def create(key: bytes, **fields: int) -> bytes:
    request = rpc.WatchCreateRequest(key=key, **fields)  # type: ignore[arg-type]
    return rpc.WatchRequest(create_request=request).SerializeToString()


def read(stream: BlockingStream) -> rpc.WatchResponse:
    message = stream.read(PATIENCE_SECONDS)
    assert message is not None
    return rpc.WatchResponse.FromString(message)


def essence(line: str, printed: tuple[int, str, str]) -> tuple[int, str]:
    """Return the code and the complaint; the flags of 3.5.1 are fewer."""
    code, out, errors = printed
    return code, errors.splitlines()[-1] if code else out


@pytest.mark.parametrize("line", COMMAND_LINES)
def test_the_same_words(line: str, tmp_path: Path) -> None:
    theirs, ours = (
        run_command(program, ["grpc-proxy", *line.split()], tmp_path)
        for program in (reference_binary("etcd"), ours_binary("etcd"))
    )

    assert essence(line, ours) == essence(line, theirs)


def test_the_same_flags(tmp_path: Path) -> None:
    """Those of 3.5.1 at least."""

    def flags(program: Path) -> set[str]:
        _, page, _ = run_command(program, ["grpc-proxy", "start", "-h"], tmp_path)
        return {re.sub(r"  +", "  ", line) for line in page.splitlines()}

    assert flags(reference_binary("etcd")) - flags(ours_binary("etcd")) == set()


def with_and_without_proxy[Seen](folder: Path, script: Callable[[str], Seen]) -> tuple[Seen, Seen]:
    """Return what `script` sees of a member, and of a proxy before a new one with the same ids."""
    ports = free_port(), free_port()
    for name in ("direct", "proxied"):
        (folder / name).mkdir()
    with start_etcd(
        folder / "direct", binary=reference_binary("etcd"), client_port=ports[0], peer_port=ports[1]
    ) as member:
        direct = script(member.endpoint)
    with start_etcd(
        folder / "proxied", binary=reference_binary("etcd"), client_port=ports[0], peer_port=ports[1]
    ) as member:
        with grpc_proxy(folder, member.endpoint) as address:
            return direct, script(address)


def test_the_same_answers_as_without_a_proxy(tmp_path: Path) -> None:
    operations = [each for each in generate(11, 300) if not each.path.endswith(b"MemberList")]
    seen = with_and_without_proxy(tmp_path, lambda address: record(address, operations))

    for number, (operation, expected, actual) in enumerate(zip(operations, *seen, strict=True)):
        if expected.message is not None and actual.message is not None and is_serializable(operation):
            # Writes to other keys do not remove an answer from the cache: its revision may be an older one.
            actual.message.header.revision = expected.message.header.revision
        assert actual == expected, f"operation {number}: {operation.text}"


def is_serializable(operation: Operation) -> bool:
    return operation.path.endswith(b"KV/Range") and rpc.RangeRequest.FromString(operation.message).serializable


def test_watchers_see_the_same_as_without_a_proxy(tmp_path: Path) -> None:
    def play(address: str) -> Player:
        player = Player(address, 5)
        player.play()
        return player

    direct, proxied = with_and_without_proxy(tmp_path, play)

    assert proxied.history == direct.history
    for (what, expected), (also, actual) in zip(direct.log, proxied.log, strict=True):
        if what.startswith(("create", "cancel")):
            # A proxy that passes on few events knows no newer revision.
            actual.header.revision = expected.header.revision
        assert (also, actual) == (what, expected)
    for mine, yours in zip(proxied.watchers, direct.watchers, strict=True):
        assert mine.events == yours.events, mine.label


def test_a_thousand_watchers_cost_the_member_one(tmp_path: Path) -> None:
    with (
        start_etcd(tmp_path, binary=reference_binary("etcd")) as member,
        grpc_proxy(tmp_path, member.endpoint) as address,
    ):
        channel = BlockingChannel(address)
        with channel.stream(WATCH) as stream:
            for _ in range(WATCHERS):
                stream.write(create(b"key"))
            assert {read(stream).watch_id for _ in range(WATCHERS)} == set(range(WATCHERS))
            real_ctl(address, "put", "key", "value")
            events = [read(stream) for _ in range(WATCHERS)]
            metrics = get(f"http://{member.endpoint}/metrics")

        channel.close()
        assert {response.watch_id for response in events} == set(range(WATCHERS))
        assert {response.events[0].kv.value for response in events} == {b"value"}
        assert "\netcd_debugging_mvcc_watcher_total 1\n" in metrics
        assert f"etcd_grpc_proxy_events_coalescing_total {WATCHERS - 1}\n" in get(f"http://{address}/proxy/metrics")


def test_a_watch_goes_on_when_its_member_dies(tmp_path: Path) -> None:
    def has_watch(member: HarnessMember) -> bool:
        return "\netcd_debugging_mvcc_watcher_total 1\n" in get(f"{member.client_url}/metrics")

    with (
        start_etcd_cluster(tmp_path, 3, binaries=[reference_binary("etcd")] * 3) as cluster,
        grpc_proxy(tmp_path, cluster.endpoints) as address,
    ):
        channel = BlockingChannel(address)
        with channel.stream(WATCH) as stream:
            stream.write(create(b"key"))
            assert read(stream).created
            dying = next(filter(has_watch, cluster.members))
            if cluster.leader() is dying:  # An election would take the test's time.
                others = [id_ for name, id_ in cluster.member_ids().items() if name != dying.name]
                cluster.ctl("move-leader", f"{others[0]:x}")
            dying.kill()
            for number in range(4):
                assert real_ctl(address, "put", "key", str(number)) == "OK\n"
                assert read(stream).events[0].kv.value == str(number).encode()
            for member in cluster.members:  # An orderly stop would wait for the dead one.
                member.kill()
        channel.close()


def test_namespace_registration_and_metrics(tmp_path: Path) -> None:
    metrics = f"http://127.0.0.1:{free_port()}"
    flags = "--namespace=app/", "--resolver-prefix=proxies", "--resolver-ttl=60", f"--metrics-addr={metrics}"
    with (
        start_etcd(tmp_path, binary=reference_binary("etcd")) as member,
        grpc_proxy(tmp_path, member.endpoint, *flags) as address,
    ):
        real_ctl(address, "put", "key", "value")
        real_ctl(member.endpoint, "put", "key", "other")
        wait_until(
            lambda: "app/proxies/" in real_ctl(member.endpoint, "get", "--prefix", "app/p"), "the proxy is registered"
        )

        assert real_ctl(address, "get", "key") == "key\nvalue\n"
        assert real_ctl(member.endpoint, "get", "app/key") == "app/key\nvalue\n"
        assert f"proxies/{address}" in real_ctl(address, "get", "--prefix", "", "--keys-only")
        assert real_ctl(address, "member", "list").split(", ")[4] == address
        assert get(f"{metrics}/health") == get(f"{metrics}/proxy/health") == '{"health":"true","reason":""}'
        assert "\netcd_server_has_leader 1\n" in get(f"{metrics}/metrics")
        assert "\netcd_grpc_proxy_cache_keys_total " in get(f"{metrics}/proxy/metrics")
