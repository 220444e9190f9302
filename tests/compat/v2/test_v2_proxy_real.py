"""`etcd --proxy`: the same answers as through the proxy of etcd 3.4, and members behind it that die."""

import http.client
import json
import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from tests.support.compat.proxies import running_proxy
from tests.support.harness import EtcdProcess, free_port, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import UNPACKED, need
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

READY: Final = "v2 proxy started listening"
FORM: Final = {"Content-Type": "application/x-www-form-urlencoded"}
# What differs from one moment to the next; and the 3.4 proxy says CORS twice, or, for a redirection, not at all.
PASSING_HEADERS: Final = ("date", "x-etcd-index", "x-raft-index")
REQUESTS: Final = (
    "PUT /v2/keys/a value=1",
    "GET /v2/keys/a",
    "GET /v2/keys/a%20b?recursive=true&sorted=true",
    "GET /v2/keys/a?wait=true&waitIndex=1",
    "PUT /v2/keys/a?prevValue=x value=2",
    "PUT /v2/keys/%61 value=%C3%A9",
    "GET /v2/keys/a%2Fb",
    "POST /v2/keys/queue value=1",
    "DELETE /v2/keys/a",
    "HEAD /v2/keys/%C3%A9",
    "OPTIONS /v2/keys/a",
    "GET //v2/keys/a",
    "GET /v2/members",
    "GET /v2/machines",
    "GET /version",
    "GET /health",
    "GET /nope",
    "GET /v2/config/local/proxy",
    "PUT /v2/config/local/proxy",
)


class Answer(NamedTuple):
    status: int
    headers: set[tuple[str, str]]
    body: str


def ask(port: int, request: str) -> Answer:
    """Send `METHOD PATH FORM`."""
    method, path, form = [*request.split(" "), ""][:3]
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)
    try:
        connection.request(method, path, form.encode(), FORM if form else {})
        response = connection.getresponse()
        headers = {(name.lower(), value) for name, value in response.getheaders()}
        kept = {each for each in headers if each[0] not in PASSING_HEADERS and not each[0].startswith("access-control")}
        return Answer(response.status, kept, response.read().decode())
    finally:
        connection.close()


def masked(answer: Answer) -> Answer:
    """Return the answer without what each write changes: indexes, and with them lengths."""
    body = re.sub(r'(ndex":|/queue/)\d+', r"\1", answer.body)
    lengths = {"content-length", "transfer-encoding"}
    return Answer(answer.status, {each for each in answer.headers if each[0] not in lengths}, body)


def port_of(member: EtcdProcess) -> int:
    return int(member.endpoint.rpartition(":")[2])


@pytest.fixture(scope="module")
def program() -> Path:
    def find() -> Path | None:
        return UNPACKED / "etcd" if (UNPACKED / "etcd").exists() else None

    return need("etcd34", find)


@pytest.fixture(scope="module")
def member(program: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    folder = tmp_path_factory.mktemp("member")
    with start_etcd(folder, name="m0", binary=program, flags=["--enable-v2"]) as running:
        yield running


def start_proxy(stack: ExitStack, binary: Path, folder: Path, *flags: str) -> int:
    """Start a proxy; return its port."""
    port = free_port()
    folder.mkdir()
    words = ["--name=p", f"--data-dir={folder}/p.etcd", f"--listen-client-urls=http://127.0.0.1:{port}", *flags]
    stack.enter_context(running_proxy(binary, words, folder / "proxy.log", ready=READY))
    return port


@pytest.mark.parametrize("mode", ["on", "readonly"])
def test_the_same_answers(mode: str, program: Path, member: EtcdProcess, tmp_path: Path) -> None:
    flags = f"--proxy={mode}", f"--initial-cluster=m0={member.peer_url}"
    with ExitStack() as stack:
        theirs = start_proxy(stack, program, tmp_path / "theirs", *flags)
        ours = start_proxy(stack, ours_binary("etcd"), tmp_path / "ours", *flags)
        for request in REQUESTS:
            ask(port_of(member), "PUT /v2/keys/a value=0")
            expected = masked(ask(theirs, request))
            ask(port_of(member), "PUT /v2/keys/a value=0")
            assert masked(ask(ours, request)) == expected, request
        assert metric_names(ours) == metric_names(theirs)


def metric_names(port: int) -> set[str]:
    return set(re.findall(r"^etcd_proxy_\w+{.*?}", ask(port, "GET /metrics").body, re.MULTILINE))


def test_a_member_that_comes_too_late_is_a_proxy(member: EtcdProcess, tmp_path: Path) -> None:
    ask(port_of(member), "PUT /v2/keys/token/_config/size value=1")
    ask(port_of(member), f"PUT /v2/keys/token/1 value=m0={member.peer_url}")
    with ExitStack() as stack:
        flag = f"--discovery={member.client_url}/v2/keys/token"
        port = start_proxy(stack, ours_binary("etcd"), tmp_path / "late", flag)
        assert ask(port, "GET /v2/machines").body == member.client_url


def test_it_stops_without_a_traceback_while_a_client_waits(member: EtcdProcess, tmp_path: Path) -> None:
    with socket.socket() as client, ExitStack() as stack:
        flags = "--proxy=on", f"--initial-cluster=m={member.peer_url}"
        client.connect(("127.0.0.1", start_proxy(stack, ours_binary("etcd"), tmp_path / "p", *flags)))
        client.sendall(b"GET /v2/keys/never?wait=true HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert client.recv(12) == b"HTTP/1.1 200"

    assert "Traceback" not in (tmp_path / "p" / "proxy.log").read_text()


def test_a_member_behind_it_dies(program: Path, tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = start_etcd_cluster(tmp_path, 3, binaries=[program] * 3, flags=["--enable-v2"])
        stack.enter_context(cluster)
        peers = ",".join(f"{each.name}={each.peer_url}" for each in cluster.members)
        port = start_proxy(stack, ours_binary("etcd"), tmp_path / "p", "--proxy=on", f"--initial-cluster={peers}")
        assert ask(port, "PUT /v2/keys/a value=1").status == 201
        used = json.loads(ask(port, "GET /v2/config/local/proxy").body)["endpoints"][0]
        dying = next(each for each in cluster.members if each.client_url == used)
        if cluster.leader() is dying:  # An election would take the test's time.
            others = [id_ for name, id_ in cluster.member_ids().items() if name != dying.name]
            cluster.ctl("move-leader", f"{others[0]:x}")
        dying.kill()

        assert [ask(port, "GET /v2/keys/a").status for _ in range(4)] == [200] * 4
        wait_until(lambda: ask(port, "PUT /v2/keys/a value=2").status == 200, "writes go on")
        for member in cluster.members:  # An orderly stop would wait for the dead one.
            member.kill()
