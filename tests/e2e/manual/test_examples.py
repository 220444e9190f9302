"""The programs in examples/ on real members: each pattern holds while others take part, and while they die.

Every test sees the shell scripts on our member and on the real etcd 3.4.23, and the Python programs on our member. The
times to live are so long that nothing expires, except where a test waits for that.
"""

import http.client
import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Final

import pytest

from etcdkit import Client
from tests.support.compat.etcd34 import find_etcd34
from tests.support.harness import EtcdProcess, clean_environment, free_port, start_etcd
from tests.support.machine import need
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

pytestmark = [pytest.mark.slow(order=4), pytest.mark.needs("curl")]

NEVER: Final = 3600


class Program:
    """A running example, in a process group of its own. What it prints stands in a file."""

    def __init__(self, command: list[str], environment: dict[str, str], printed: Path) -> None:
        self._printed = printed
        with printed.open("wb") as output:
            # Where the tests run in the background, Ctrl-C is ignored; the programs are to see it.
            self.process = subprocess.Popen(
                ["env", "--default-signal=INT", *command],
                env=environment,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def lines(self) -> list[str]:
        return self._printed.read_text().splitlines()

    def wait_line(self, line: str) -> None:
        wait_until(lambda: line in self.lines(), f"{line!r} in {self._printed}")

    def end(self, number: signal.Signals) -> None:
        """Send a signal to all its processes, as a terminal does."""
        os.killpg(self.process.pid, number)
        self.process.wait(PATIENCE_SECONDS)


class Examples:
    """The programs of one language, at one member."""

    def __init__(self, language: str, member: EtcdProcess, folder: Path) -> None:
        self.language = language
        self.member = member
        self._folder = folder
        self._started: list[Program] = []

    def start(self, name: str, *arguments: str, ttl: int = NEVER) -> Program:
        path = str(REPOSITORY / "examples" / f"{name}.{self.language}")
        command = [path, *arguments] if self.language == "sh" else [sys.executable, path, *arguments]
        environment = clean_environment({"ETCD": self.member.client_url, "TTL": str(ttl)})
        program = Program(command, environment, self._folder / f"{len(self._started)}-{name}.txt")
        self._started.append(program)
        return program

    def run(self, name: str, *arguments: str, ttl: int = NEVER) -> list[str]:
        """Return what it has printed, when it has ended well."""
        program = self.start(name, *arguments, ttl=ttl)
        assert program.process.wait(PATIENCE_SECONDS) == 0, program.lines()
        return program.lines()

    def replace(self, key: str, value: str) -> None:
        """Make the key somebody else's, as after it has expired."""
        if self.language == "sh":
            ask(self.member, "PUT", f"/v2/keys/{key}", f"value={value}")
            return
        with Client(self.member.client_url, timeout=PATIENCE_SECONDS) as client:
            client.rpc.lease.revoke(next(client.scan(key)).lease)
            client.put(key, value)

    def read(self, key: str) -> str:
        if self.language == "sh":
            found = re.search(r'"value":"([^"]*)"', ask(self.member, "GET", f"/v2/keys/{key}"))
            return found[1] if found else ""
        # Who holds a lock, or leads, has the oldest key below its name.
        with Client(self.member.client_url, timeout=PATIENCE_SECONDS) as client:
            oldest = min(client.scan(key), key=lambda found: found.create_revision, default=None)
            return oldest.text if oldest else ""

    def close(self) -> None:
        for program in self._started:
            try:
                os.killpg(program.process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            program.process.wait(PATIENCE_SECONDS)


def ask(member: EtcdProcess, method: str, path: str, form: str = "", count: int = 1) -> str:
    """Make a v2 request `count` times; return the last answer."""
    connection = http.client.HTTPConnection(member.endpoint, timeout=PATIENCE_SECONDS)
    for _ in range(count):
        connection.request(method, path, form, {"Content-Type": "application/x-www-form-urlencoded"})
        body = connection.getresponse().read().decode()
    connection.close()
    return body


def forget_events(member: EtcdProcess) -> None:
    """Write more often than etcd remembers: 1000 times."""
    with ThreadPoolExecutor(10) as pool:
        for _ in range(10):
            pool.submit(ask, member, "PUT", "/v2/keys/other", "value=x", count=110)


@pytest.fixture(scope="module")
def ours(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with start_etcd(tmp_path_factory.mktemp("ours"), binary=ours_binary("etcd")) as member:
        yield member


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    binary = need("etcd34", find_etcd34)
    with start_etcd(tmp_path_factory.mktemp("real"), binary=binary, flags=["--enable-v2"]) as member:
        yield member


@pytest.fixture(params=["sh-ours", "sh-real", "py-ours"])
def examples(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Examples]:
    language, _, member = request.param.partition("-")
    running = Examples(language, request.getfixturevalue(member), tmp_path)
    yield running
    running.close()


def port_of(address: str) -> str:
    return address.partition(":")[2]


class Page(BaseHTTPRequestHandler):
    """Answers with the port at which it was asked."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{port_of(self.headers['Host'])}\n".encode())

    def log_message(self, format: str, *args: object) -> None:
        """Say nothing."""


@pytest.fixture
def nodes() -> Iterator[list[str]]:
    """The addresses of two web servers."""
    servers = [HTTPServer(("127.0.0.1", free_port()), Page) for _ in range(2)]
    for server in servers:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
    yield [f"127.0.0.1:{server.server_port}" for server in servers]
    for server in servers:
        server.shutdown()
        server.server_close()


def test_requests_go_to_the_nodes_that_live(examples: Examples, nodes: list[str]) -> None:
    first, second = nodes
    dead = f"127.0.0.1:{free_port()}"
    services = [examples.start("register", f"web{number}", address) for number, address in enumerate([*nodes, dead])]
    for service, address in zip(services, [*nodes, dead], strict=True):
        service.wait_line(f"{address} is registered")

    printed = examples.run("balance", "/", "/", "/", "/")
    assert f"{dead} does not answer" in printed
    assert [line for line in printed if line.isdigit()] == [port_of(node) for node in (first, second, first, second)]

    services[0].end(signal.SIGINT)
    wait_until(lambda: examples.read("services/web0") == "", "it leaves")
    assert port_of(first) not in examples.run("balance", "/", "/", "/")


@pytest.mark.parametrize("examples", ["sh-ours", "sh-real"], indirect=True)
def test_all_who_follow_a_configuration_see_its_last_state(examples: Examples) -> None:
    followers = [examples.start("config", "follow") for _ in range(2)]
    for host in ("10.0.0.5", "10.0.0.6"):
        examples.run("config", "set", "db/host", host)
    examples.run("config", "set", "name", "two words")
    for follower in followers:
        follower.wait_line("name = two words")
        last = follower.lines()[-2:]
        assert last == ["db/host = 10.0.0.6", "name = two words"]


def test_each_listener_hears_each_message_once(examples: Examples) -> None:
    listeners = [examples.start("notify", "listen") for _ in range(2)]

    def do_all_listen() -> bool:
        examples.run("notify", "send", "hello?")
        return all("hello?" in listener.lines() for listener in listeners)

    wait_until(do_all_listen, "they listen")
    messages = [f"message {number}" for number in range(5)]
    for message in messages:
        examples.run("notify", "send", message)
    for listener in listeners:
        listener.wait_line(messages[-1])
        assert [line for line in listener.lines() if line != "hello?"] == messages


def test_a_lock_has_one_holder_at_a_time(examples: Examples, tmp_path: Path) -> None:
    busy = tmp_path / "busy"
    alone = f"mkdir {busy} && sleep 0.1 && rmdir {busy}"  # mkdir fails if another one is in there
    workers = [examples.start("lock", "alone", "bash", "-c", alone) for _ in range(5)]
    for worker in workers:
        assert worker.process.wait(PATIENCE_SECONDS) == 0, worker.lines()


def test_a_lock_that_is_lost_ends_its_command_and_stays_with_the_new_holder(examples: Examples) -> None:
    holder = examples.start("lock", "lost", "bash", "-c", "echo held; exec sleep 3600", ttl=6)
    holder.wait_line("held")
    examples.replace("locks/lost", "another")
    assert holder.process.wait(PATIENCE_SECONDS) in (-signal.SIGTERM, 128 + signal.SIGTERM)
    assert examples.read("locks/lost") == "another"


@pytest.mark.parametrize("examples", ["sh-ours", "sh-real"], indirect=True)
def test_jobs_are_taken_once_and_in_order(examples: Examples) -> None:
    jobs = [f"job {number}" for number in range(3)]
    workers = [examples.start("work_queue", "take") for _ in jobs]  # before there is anything
    for job in jobs:
        examples.run("work_queue", "put", job)
    for worker in workers:
        assert worker.process.wait(PATIENCE_SECONDS) == 0
    assert sorted(line for worker in workers for line in worker.lines()) == jobs

    for job in jobs:
        examples.run("work_queue", "put", job)
    assert [examples.run("work_queue", "take") for _ in jobs] == [[job] for job in jobs]


@pytest.mark.parametrize("examples", ["py-ours"], indirect=True)
def test_no_money_is_lost_between_accounts(examples: Examples) -> None:
    assert examples.run("accounts", "deposit", "anna", "10") == ["anna: 10"]
    moves = [examples.start("accounts", "move", "anna", "bert", "4") for _ in range(3)]
    assert sorted(move.process.wait(PATIENCE_SECONDS) for move in moves) == [0, 0, 1]
    assert (examples.read("accounts/anna"), examples.read("accounts/bert")) == ("2", "8")
    assert examples.run("accounts", "audit") == ["total: 10"] and examples.read("audits/total") == "10"


@pytest.mark.parametrize("examples", ["py-ours"], indirect=True)
def test_no_more_commands_run_than_there_are_slots(examples: Examples) -> None:
    holders = [examples.start("slots", "two", "2", "bash", "-c", "echo runs; exec sleep 3600") for _ in range(2)]
    for holder in holders:
        holder.wait_line("runs")
    third = examples.start("slots", "two", "2", "echo", "runs")
    with Client(examples.member.client_url, timeout=PATIENCE_SECONDS) as client:
        wait_until(lambda: client.count("slots/two/") == 3, "it waits")
    assert third.lines() == []
    holders[0].end(signal.SIGINT)
    third.wait_line("runs")


def test_the_progress_of_jobs_is_seen(examples: Examples) -> None:
    examples.run("progress", "report", "early", "1%")
    watch = examples.start("progress", "watch")
    watch.wait_line("early: 1%")
    examples.run("progress", "report", "good", "50%")
    examples.run("progress", "report", "good", "done")
    watch.wait_line("good: done")
    assert watch.lines() == ["early: 1%", "good: 50%", "good: done"]


@pytest.mark.parametrize("examples", ["sh-ours"], indirect=True)
def test_a_watch_goes_on_after_events_that_etcd_has_forgotten(examples: Examples) -> None:
    watch = examples.start("progress", "watch")
    examples.run("progress", "report", "slow", "1%")
    watch.wait_line("slow: 1%")
    os.kill(watch.process.pid, signal.SIGSTOP)  # the shell; its curl waits on, for one event
    examples.run("progress", "report", "slow", "2%")
    forget_events(examples.member)
    examples.run("progress", "report", "slow", "3%")
    os.kill(watch.process.pid, signal.SIGCONT)
    watch.wait_line("slow: 3%")


def test_one_candidate_leads_at_a_time(examples: Examples) -> None:
    candidates = {name: examples.start("elect", name) for name in ("anna", "bert", "cleo")}

    def leaders() -> set[str]:
        return {name for name, candidate in candidates.items() if f"{name} leads" in candidate.lines()}

    led: set[str] = set()
    while len(led) < len(candidates):
        wait_until(lambda: leaders() > led, "the next one leads")
        (leader,) = leaders() - led
        assert examples.read("leader") == leader
        candidates[leader].end(signal.SIGINT)
        led.add(leader)


def test_what_the_dead_had_goes_to_others(examples: Examples) -> None:
    service = examples.start("register", "mortal", "127.0.0.1:1", ttl=3)
    holder = examples.start("lock", "mortal", "bash", "-c", "echo held; sleep 3600", ttl=3)
    leader = examples.start("elect", "dora", ttl=3)
    service.wait_line("127.0.0.1:1 is registered")
    holder.wait_line("held")
    leader.wait_line("dora leads")

    next_holder = examples.start("lock", "mortal", "echo", "held now")
    next_leader = examples.start("elect", "emil")
    examples.run("progress", "report", "mortal", "1%")
    jobs = examples.start("progress", "watch")
    jobs.wait_line("mortal: 1%")
    examples.run("progress", "report", "finished", "done", ttl=1)
    examples.run("progress", "report", "mortal", "70%", ttl=1)
    for process in (service, holder, leader):
        process.end(signal.SIGKILL)

    next_holder.wait_line("held now")
    next_leader.wait_line("emil leads")
    jobs.wait_line("mortal: died at 70%")
    assert "finished: died at done" not in jobs.lines()
    wait_until(lambda: examples.read("services/mortal") == "", "its key expires")
    next_leader.end(signal.SIGINT)
