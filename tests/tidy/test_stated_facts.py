"""Facts that two files state: the README's figures, and the metrics that are promised."""

import re

import pytest

from tools.compiled import REPOSITORY

NUMBER = re.compile(r"\d[\d,]*(?:\.\d+)?")


def read_figures(pages, label):
    """Return the first number in each of the two cells after this label: ours, and upstream's if it has one."""
    lines = [line for page in pages for line in (REPOSITORY / page).read_text().splitlines()]
    rows = [line.split("|")[1:] for line in lines if line.startswith("|")]
    (row,) = [row for row in rows if label in row[0]]
    return [found[0].replace(",", "") for cell in row[1:3] if (found := NUMBER.search(cell))]


@pytest.mark.parametrize(
    ("readme_row", "benchmark_row", "scale"),
    [
        ("[Failover]", "3 members, leader killed", 0.001),
        ("[Self-repair]", "repairs its corrupt store", 1),
        ("[Defragmentation", "defragmentation, s", 1),
        ("Follower reads", "get at a follower", 1),
        ("puts of 256 bytes", "put 256 B, one key, 100x10", 1),
        ("linearizable reads a second", "three members, range of one key", 1),
        ("memory with a million keys", "memory with 1 M keys", 1),
        ("under light load", "everyday: CPU for an update", 1),
        ("all members on one core", "everyday, one core: CPU", 1),
        ("[under Kubernetes]", "objects: CPU of all members", 1),
        ("mean latency", "objects: mean request", 1),
    ],
)
def test_the_readme_rounds_the_figures_of_the_benchmarks(readme_row, benchmark_row, scale):
    shown = read_figures(["README.md"], readme_row)
    measured = read_figures(["docs/start/benchmarks.md", "docs/reference/benchmark-results.md"], benchmark_row)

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
