"""etcdctl check, shorter than a user's: seconds instead of a minute, hundreds of keys instead of thousands."""

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.command.check import print_verdict, run_datascale, run_perf
from etcdkit.cli.etcdctl.load import LoadResult
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import flags_of
from etcdkit.cli.etcdctl.table_clusters import CHECK
from tests.support.harness import EtcdProcess, start_etcd
from tests.support.ours import ours_binary
from tests.support.patient_client import patient_client

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    with start_etcd(tmp_path_factory.mktemp("check"), binary=ours_binary("etcd")) as server:
        yield server


@contextmanager
def session(member: EtcdProcess, flag: str) -> Iterator[Session]:
    flags = FlagSet(flags_of([CHECK.children[0]])).parse([f"--endpoints={member.endpoint}", "--prefix=p/", flag])
    run = Session(flags, {})
    yield run
    run.client().close()


def shown(output: str) -> list[str]:
    """Return the lines as a terminal shows them in the end."""
    return [line.rpartition("\r")[2] for line in output.split("\n")]


def test_perf_writes_at_its_rate_and_leaves_nothing(member: EtcdProcess, capsys: pytest.CaptureFixture[str]) -> None:
    with session(member, "--auto-compact") as run:
        try:
            run_perf(run, seconds=1)
        except Exit as verdict:  # A busy machine may be too slow.
            assert (verdict.code, verdict.text) == (1, None)
    lines = shown(capsys.readouterr().out)
    assert re.search(r" 1 / 1 .*100\.00% \d+s$", lines[0])
    revision = re.fullmatch(r"Compacting with revision (\d+)", lines[1])
    assert revision is not None and 2 < int(revision[1]) <= 152
    assert lines[2] == f"Compacted with revision {revision[1]}"
    assert "Throughput" in lines[3]
    with patient_client([member.endpoint]) as client:
        assert client.kv.get(b"", prefix=True).count == 0


def test_datascale_writes_all_its_keys(member: EtcdProcess, capsys: pytest.CaptureFixture[str]) -> None:
    with session(member, "--auto-defrag") as run:
        run_datascale(run, keys=200)
    lines = shown(capsys.readouterr().out)
    expected = "[200 key-value pairs, 1024 bytes per key-value, 50 concurrent clients]."
    assert lines[0] == f"Start data scale check for work load {expected}"
    assert " 200 / 200 " in lines[1]
    assert lines[2:4] == [f'Defragmenting "{member.endpoint}"', f'Defragmented "{member.endpoint}"']
    assert re.fullmatch(r"PASS: Approximate system memory used : -?\d+\.\d\d MB\.", lines[4])


@pytest.mark.parametrize(
    ("latencies", "errors", "lines"),
    [
        (
            [0.01] * 136,
            {},
            ["PASS: Throughput is 137 writes/s", "PASS: Slowest request took 0.010000s", "PASS: Stddev is 0.000000s"],
        ),
        (
            [0.1] * 60 + [0.6] * 60,
            {},
            [
                "FAIL: Throughput too low: 121 writes/s",
                "Slowest request took too long: 0.600000s",
                "Stddev too high: 0.250000s",
            ],
        ),
        (
            [],
            {"no space": 2},
            [
                "FAIL: too many errors",
                "FAIL: ERROR(no space) -> 2",
                "FAIL: Throughput too low: 1 writes/s",
                "PASS: Slowest request took 0.000000s",
                "PASS: Stddev is NaNs",
            ],
        ),
    ],
)
def test_the_verdict(
    latencies: list[float], errors: dict[str, int], lines: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    passes = print_verdict(LoadResult(1.0, latencies, Counter(errors)), 150)
    assert capsys.readouterr().out.splitlines() == [*lines, "PASS" if passes else "FAIL"]
    assert passes == lines[0].startswith("PASS")
