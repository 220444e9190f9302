"""Facts that two files state: the README's figures, the metrics that are promised, and upstream's versions."""

import re

import pytest

from tests.support.machine import GO_VERSIONS
from tools.compiled import REPOSITORY

NUMBER = re.compile(r"\d[\d,]*(?:\.\d+)?")


def read_figures(pages, label):
    """Return the first number in each of the two cells after this label: ours, and upstream's if it has one."""
    lines = [line for page in pages for line in (REPOSITORY / page).read_text().splitlines()]
    # The table of disk writes has its unit in a column of its own.
    rows = [line.replace(" | kB/s |", ", kB/s |").split("|")[1:] for line in lines if line.startswith("|")]
    (row,) = [row for row in rows if label in row[0]]
    return [found[0].replace(",", "") for cell in row[1:3] if (found := NUMBER.search(cell))]


@pytest.mark.parametrize(
    ("readme_row", "benchmark_row", "scale"),
    [
        ("Failover", "3 members, leader killed", 0.001),
        ("Defragmentation", "longest update during any step", 0.001),
        ("CPU time of an update", "everyday: CPU for an update", 1),
        ("Memory under light load", "everyday: RSS", 1),
        ("CPU time of a start", "CPU of a start", 1),
    ],
)
def test_the_readme_rounds_the_figures_of_the_benchmarks(readme_row, benchmark_row, scale):
    shown = read_figures(["README.md"], readme_row)
    measured = read_figures(["benchmarks/RESULTS.md"], benchmark_row)

    assert shown
    for short, exact in zip(shown, measured, strict=True):
        decimals = len(short.partition(".")[2])
        assert float(short) == round(float(exact) * scale, decimals)


def test_our_metrics_in_the_alerts_are_promised_and_exist():
    used, promised, exported = (
        set(re.findall(r"\betcdkit_\w+", (REPOSITORY / name).read_text()))
        for name in ("contrib/prometheus/alerts.yml", "docs/develop/stability.md", "docs/reference/metrics.md")
    )
    assert used and used <= promised <= exported


def test_tools_and_tests_use_the_upstream_versions_that_we_report():
    files = [REPOSITORY / "Makefile", *REPOSITORY.glob("tools/*.sh")]
    files += [file for folder in ("tools", "tests", "benchmarks") for file in (REPOSITORY / folder).rglob("*.py")]
    use = re.compile(
        r"""(?:build_etcd\.sh |\.reference/|go_etcd\("|provide etcd-|^version=)(3\.\d+\.\d+)""", re.MULTILINE
    )
    used = {(file.name, version) for file in files for version in use.findall(file.read_text())}

    assert used
    assert {(name, version) for name, version in used if version not in GO_VERSIONS} == set()
