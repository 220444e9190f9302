"""etcdctl lock and elect, the real 3.5.1 and ours: against one real server, at the same locks and elections.

Ids of leases and revisions are masked where the programs run one after the other. Listeners of one election see the
same, so their output must be equal to the byte.
"""

import re
import shlex
import signal
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import pytest

from etcdkit.base.errors import LeaseNotFound
from tests.support.command_lines.comparing import OURS, Line, Outcome, real, run
from tests.support.command_lines.locks import COMMANDS, HELD, REFUSED
from tests.support.harness import EtcdProcess, clean_environment, start_etcd
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with start_etcd(tmp_path_factory.mktemp("locks"), binary=reference_binary("etcd")) as server:
        yield server


@pytest.fixture
def own_server(tmp_path: Path) -> Iterator[EtcdProcess]:
    """For tests that compare revisions: on the shared server, a lease of an earlier test may expire at any time."""
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as server:
        yield server


class Running:
    """An etcdctl that runs until a signal comes. Leaving the block kills it."""

    def __init__(self, command: Sequence[str], server: EtcdProcess, text: str) -> None:
        self._process = subprocess.Popen(
            [*command, f"--endpoints={server.endpoint}", *shlex.split(text)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=clean_environment(),
        )
        self._too_late = threading.Timer(PATIENCE_SECONDS, self._process.kill)
        self._too_late.start()

    def read(self, count: int) -> list[bytes]:
        """Wait for the next lines of its output."""
        assert self._process.stdout is not None
        return [self._process.stdout.readline() for _ in range(count)]

    def end(self, number: int | None = None) -> Outcome:
        """Wait for its end, after a signal if there is one; return the rest of its output."""
        if number is not None:
            self._process.send_signal(number)
        out, err = self._process.communicate()
        return Outcome(self._process.returncode, out, err)

    def __enter__(self) -> Running:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._too_late.cancel()
        self._process.kill()
        self._process.communicate()


def mask(output: bytes) -> bytes:
    output = re.sub(rb"/[0-9a-f]+\b", b"/LEASE", output)
    output = re.sub(rb'"key":"[^"]*"', b'"key":KEY', output)
    return re.sub(rb'(?i)((revision|lease)"( :|:) ?|_REV=)\d+', rb"\1NUMBER", output)


def wait_queue(server: EtcdProcess, name: str, count: int) -> None:
    """Return when `count` processes hold or wait."""
    with patient_client([server.endpoint]) as client:
        wait_until(
            lambda: client.kv.get(f"{name}/".encode(), prefix=True, count_only=True).count == count,
            f"{count} in the queue",
        )


@pytest.mark.parametrize(("text", "count", "number"), HELD)
def test_a_turn_is_shown_and_ends_with_a_signal(text: str, count: int, number: int, server: EtcdProcess) -> None:
    seen = []
    for command in (real(), OURS):
        with Running(command, server, text) as running:
            shown = mask(b"".join(running.read(count)))
            seen.append((shown, running.end(number)))
        wait_queue(server, "a", 0)

    assert seen[1] == seen[0]
    assert seen[0][1] == Outcome(0, b"", b"")


def test_each_program_waits_for_the_other(server: EtcdProcess) -> None:
    with (
        Running(real(), server, "lock b") as first,
        Running(OURS, server, "lock b2") as other,
    ):
        assert mask(b"".join(first.read(2))) == b"b/LEASE\n\n"
        assert mask(b"".join(other.read(2))) == b"b2/LEASE\n\n"
        with Running(OURS, server, "lock b") as second:
            wait_queue(server, "b", 2)
            with Running(real(), server, "lock b -- echo 'the third'") as third:
                wait_queue(server, "b", 3)
                assert first.end(signal.SIGINT).code == 0
                assert mask(b"".join(second.read(2))) == b"b/LEASE\n\n"
                assert second.end(signal.SIGINT).code == 0
                assert third.end() == Outcome(0, b"the third\n", b"")


@pytest.mark.parametrize("text", ["lock c true", "elect c x"])
def test_a_signal_ends_the_waiting_with_an_error(text: str, server: EtcdProcess) -> None:
    with Running(real(), server, "lock c") as holder:
        holder.read(2)
        with Running(real(), server, text) as theirs, Running(OURS, server, text) as ours:
            wait_queue(server, "c", 3)
            outcome = ours.end(signal.SIGINT)
            assert outcome == theirs.end(signal.SIGINT)
            assert outcome == Outcome(1, b"", b"Error: context canceled\n")
        wait_queue(server, "c", 1)
        holder.end(signal.SIGINT)


@pytest.mark.parametrize("text", COMMANDS)
def test_commands_run_and_fail_alike(text: str, server: EtcdProcess) -> None:
    theirs, ours = (run(command, Line(text, stdin=b"not for it"), server.endpoint) for command in (real(), OURS))

    assert ours._replace(out=mask(ours.out)) == theirs._replace(out=mask(theirs.out))
    wait_queue(server, "d", 0)


@pytest.mark.parametrize("text", REFUSED)
def test_an_impossible_format_is_refused_after_the_turn_came(text: str, server: EtcdProcess) -> None:
    theirs, ours = (
        run(command, Line(text.replace("NAME", name)), server.endpoint)
        for command, name in ((real(), f"{text[:4]}-real"), (OURS, f"{text[:4]}-ours"))
    )

    assert ours == theirs
    assert theirs.code == 4


def test_the_command_learns_the_revision_of_the_lock(own_server: EtcdProcess) -> None:
    line = Line("lock f -- sh -c 'echo $ETCD_LOCK_REV'")
    theirs, ours = (int(run(command, line, own_server.endpoint).out) for command in (real(), OURS))

    assert ours == theirs + 2  # the first lock was released meanwhile


def test_the_lease_outlives_the_command(server: EtcdProcess) -> None:
    with patient_client([server.endpoint]) as client:
        for command in (real(), OURS):
            before = {lease.ID for lease in client.lease.leases().leases}
            assert run(command, Line("lock h true"), server.endpoint).code == 0
            assert len({lease.ID for lease in client.lease.leases().leases} - before) == 1


def test_a_lost_lease_ends_the_lock(server: EtcdProcess) -> None:
    text = "lock g/{} --ttl=2"
    with Running(real(), server, text.format(1)) as theirs, Running(OURS, server, text.format(2)) as ours:
        with patient_client([server.endpoint]) as client:
            for running in (theirs, ours):
                lease_id = int(running.read(2)[0].rpartition(b"/")[2], 16)
                with suppress(LeaseNotFound):  # on a busy machine it may have expired already
                    client.lease.revoke(lease_id)
        outcome = ours.end()
        assert outcome == theirs.end()
        assert outcome == Outcome(1, b"", b"Error: session expired\n")


def test_listeners_see_every_leader_and_every_proposal(own_server: EtcdProcess) -> None:
    server, listen = own_server, "elect e -l -w json"
    with Running(real(), server, "elect e one") as first:
        key, value = first.read(2)
        assert value == b"one\n"
        with Running(real(), server, listen) as theirs, Running(OURS, server, listen) as ours:
            seen = theirs.read(1)
            assert ours.read(1) == seen
            with patient_client([server.endpoint]) as client:
                client.kv.put(key.rstrip(), b"changed")
            seen = theirs.read(1)
            assert ours.read(1) == seen
            assert b'"count":1' in seen[0]
            with Running(OURS, server, "elect e two") as second:
                wait_queue(server, "e", 2)
                assert first.end(signal.SIGTERM).code == 0
                seen = theirs.read(1)
                assert ours.read(1) == seen
                assert second.read(2)[1] == b"two\n"
                assert second.end(signal.SIGTERM).code == 0
            with Running(real(), server, "elect e three") as third:
                seen = theirs.read(1)
                assert ours.read(1) == seen
                third.read(2)
                outcome = ours.end(signal.SIGTERM)
                assert outcome == theirs.end(signal.SIGTERM)
                assert outcome == Outcome(0, b"", b"")
                third.end(signal.SIGTERM)
