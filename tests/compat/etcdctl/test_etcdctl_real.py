"""The real etcdctl 3.5.1 judges ours: the same command line, the same server, the same bytes and exit code.

Three ways to compare:
  * READS: one server, seeded once; each line is run by both.
  * WRITES: a scenario is played by each on a server of its own; the servers have the same name, URLs and token and
    run one after the other, so that even ids, revisions and Raft indexes agree.
  * WATCHES: run until the expected lines came, then killed.

What may differ, and is levelled before comparing: time stamps, pointers, durations, the version, sizes that depend on
when a batch was written, and the wording of help pages (their layout, flags and defaults are compared).

No command depends on the machine's speed: a living server is given PATIENCE_SECONDS, and where a dead one must be given
up, a longer limit decides if the outcomes differ with a short one.
"""

import re
import shlex
import subprocess
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.support.command_lines.comparing import (
    NEWER_FLAGS,
    OURS,
    Line,
    Outcome,
    check_equal_in_vain,
    level_lease,
    real,
    run,
)
from tests.support.command_lines.keys import (
    ARGUMENTS,
    DEAD,
    DESCRIPTIONS,
    EXPIRING,
    INTERACTIVE_WATCHES,
    READS,
    TRANSACTIONS,
    TREE,
    WATCHES,
    WRITES,
)
from tests.support.harness import EtcdProcess, clean_environment, free_port, start_etcd
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)


SEED: Final[Sequence[tuple[bytes, bytes]]] = (
    (b"foo", b"bar"),
    (b"a1", b'<&>\xc3\xa9"\\'),
    (b"a2", b"x\xff\x01\n\t\x7f\xe2\x80\xa8\xc2\xa0\xef\xbf\xbd\xf0\x9f\x98\x80\xc2\xad\xcc\x81\xed\xa0\x80"),
    (b"\xff\xfe", b""),
    (b"a1", b"again"),
    (b"b", b'<&>\xc3\xa9"\\'),
)


@pytest.fixture(scope="module")
def seeded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with start_etcd(tmp_path_factory.mktemp("seeded"), binary=reference_binary("etcd")) as server:
        for key, value in SEED:
            assert run(real(), Line(f"put {shlex.quote(key.decode('latin-1'))}", stdin=value or b"-"), server.endpoint)
        granted = run(real(), Line("lease grant 100000"), server.endpoint)
        lease = granted.out.split()[1].decode()
        assert run(real(), Line(f"put leased v --lease={lease}"), server.endpoint).code == 0
        yield server


def check_equal(line: Line, endpoint: str | None) -> None:
    expected = run(real(), line, endpoint)
    actual = run(OURS, line, endpoint)
    if "__complete" in line.text:
        actual = actual._replace(out=re.sub(rb"--(%b)\n" % NEWER_FLAGS, b"", actual.out))
    # In full: what differs is often at the end of a long line.
    assert expected == actual, f"\nreal {expected}\nours {actual}"


@pytest.mark.sample
@pytest.mark.parametrize("line", TREE, ids=str)
def test_words_and_flags_are_understood_alike(line: Line) -> None:
    check_equal(line, None)


@pytest.mark.sample
@pytest.mark.parametrize("line", ARGUMENTS, ids=str)
def test_wrong_arguments_are_refused_alike(line: Line, seeded: EtcdProcess) -> None:
    check_equal(line, seeded.endpoint)


@pytest.mark.sample
@pytest.mark.parametrize("line", READS, ids=str)
def test_answers_are_printed_alike(line: Line, seeded: EtcdProcess) -> None:
    check_equal(line, seeded.endpoint)


@pytest.mark.sample
@pytest.mark.parametrize("line", TRANSACTIONS + INTERACTIVE_WATCHES, ids=str)
def test_standard_input_is_understood_alike(line: Line, seeded: EtcdProcess) -> None:
    check_equal(line, seeded.endpoint)


@pytest.mark.parametrize("line", DEAD, ids=str)
def test_a_dead_endpoint_is_reported_alike(line: Line) -> None:
    check_equal_in_vain(line, f"127.0.0.1:{free_port()}", ("200ms", "10s"))


@pytest.mark.parametrize("form", ["{dead},{alive}", "{alive},{dead}", "http://{alive}", "{alive} --endpoints={dead}"])
def test_a_living_endpoint_is_found_among_dead_ones(form: str, seeded: EtcdProcess) -> None:
    endpoints = form.format(dead=f"127.0.0.1:{free_port()}", alive=seeded.endpoint)
    check_equal(Line(f"get foo --endpoints={endpoints}"), None)


@pytest.mark.parametrize(("line", "count"), WATCHES, ids=str)
def test_events_are_printed_alike(line: Line, count: int, seeded: EtcdProcess) -> None:
    assert watch(real(), line, seeded.endpoint, count) == watch(OURS, line, seeded.endpoint, count)


def test_interactive_watches_print_events_and_progress_alike(seeded: EtcdProcess) -> None:
    line = Line("watch -i", stdin=b"watch foo --rev=2\n")
    expected, actual = (watch(command, line, seeded.endpoint, 4, then=(3, b"progress\n")) for command in (real(), OURS))
    assert expected == actual


def watch(
    command: Sequence[str], line: Line, endpoint: str, count: int, then: tuple[int, bytes] | None = None
) -> list[bytes]:
    """Return the first `count` lines; write `then`'s text after its number of lines came."""
    process = subprocess.Popen(
        [*command, f"--endpoints={endpoint}", *shlex.split(line.text)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=clean_environment(line.env),
    )
    assert process.stdin is not None and process.stdout is not None
    too_late = threading.Timer(PATIENCE_SECONDS, process.kill)
    too_late.start()
    try:
        process.stdin.write(line.stdin)
        process.stdin.flush()
        came: list[bytes] = []
        while len(came) < count and (came_now := process.stdout.readline()):
            came.append(came_now)
            if then is not None and len(came) == then[0]:
                process.stdin.write(then[1])
                process.stdin.flush()
        return came
    finally:
        too_late.cancel()
        process.kill()
        process.communicate()


def test_snapshots_are_equal_and_described_alike(seeded: EtcdProcess, tmp_path: Path) -> None:
    theirs, mine = tmp_path / "theirs.db", tmp_path / "mine.db"
    assert run(real(), Line(f"snapshot save {theirs}"), seeded.endpoint).code == 0
    assert run(OURS, Line(f"snapshot save {mine}"), seeded.endpoint).code == 0
    assert mine.read_bytes() == theirs.read_bytes()
    assert mine.stat().st_mode & 0o777 == 0o600
    assert sorted(path.name for path in tmp_path.iterdir()) == ["mine.db", "theirs.db"]
    for line in DESCRIPTIONS:
        check_equal(line._replace(text=line.text.replace("SNAPSHOT", str(mine))), None)


def test_writes_have_the_same_effects_and_answers(tmp_path: Path) -> None:
    ports = (free_port(), free_port())
    expected = play(real(), tmp_path / "real", ports)
    actual = play(OURS, tmp_path / "ours", ports)
    for line, theirs, mine in zip([*WRITES, *EXPIRING], expected, actual, strict=True):
        assert (str(line), theirs) == (str(line), mine)


def play(command: Sequence[str], directory: Path, ports: tuple[int, int]) -> list[Outcome]:
    """Run all writes against a fresh server; lease ids, which servers invent, are named instead of shown."""
    directory.mkdir()
    snapshot = str(directory / "snapshot.db")
    outcomes = []
    lease = b"?"
    with start_etcd(directory, binary=reference_binary("etcd"), client_port=ports[0], peer_port=ports[1]) as server:
        for line in [*WRITES, *EXPIRING]:
            text = line.text.replace("LEASE", lease.decode()).replace("SNAPSHOT", snapshot)
            outcome = run(command, line._replace(text=text), server.endpoint)
            granted = re.match(rb"lease ([0-9a-f]{16}) granted with TTL\(1000s\)$", outcome.out)
            lease = granted[1] if granted else lease
            shown = [level_lease(part, lease).replace(snapshot.encode(), b"SNAPSHOT") for part in outcome[1:]]
            outcomes.append(Outcome(outcome.code, *shown))
    return outcomes
