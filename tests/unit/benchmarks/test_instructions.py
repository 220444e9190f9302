"""The count of instructions: how it reads callgrind's files, and whether it repeats."""

import shutil

import pytest

from benchmarks.instructions import Count, count_busy
from benchmarks.member import Build, Contender
from benchmarks.scenario import Workbench

PROFILE = """\
events: Ir
summary: 700

ob=/src/log__mypyc.cpython-315.so
fn=CPyDef_step
0 100
cob=/lib/libc.so.6
cfn=memcpy
calls=2 0
0 600

ob=/lib/libc.so.6
fn=memcpy
0 400
fn=memcpy'2
0 200
"""


def test_a_call_counts_once_in_the_sum_and_also_for_its_caller(tmp_path):
    path = tmp_path / "profile"
    path.write_text(PROFILE)

    count = Count("load", "a request", 10, [path, path])

    assert count.instructions == 140
    assert count.by_library == {"log__mypyc": 200, "libc": 1200}
    assert count.by_function == {"CPyDef_step": 200, "memcpy": 1200}
    assert count.with_callees["CPyDef_step"] == 1400


@pytest.mark.slow
@pytest.mark.full
@pytest.mark.skipif(not shutil.which("valgrind"), reason="needs valgrind")
def test_the_count_repeats(tmp_path):
    counts = []
    for name in "ab":
        (tmp_path / name).mkdir()
        counts += count_busy(Workbench(tmp_path, quick=True), Build(Contender.OURS.executable), tmp_path / name)

    assert counts[0].instructions > 10_000
    assert counts[0].instructions == pytest.approx(counts[1].instructions, rel=0.02)
