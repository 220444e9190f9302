"""Downgrades: which targets are taken, what goes into the log, and that each is asked after a linearizable read."""

from pathlib import Path

import pytest

from etcdkit.base.errors import (
    ClusterVersionUnavailable,
    DowngradeInProcess,
    InvalidDowngradeTargetVersion,
    NoInflightDowngrade,
    Timeout,
    WrongDowngradeVersionFormat,
)
from etcdkit.server.membership.downgrade import Downgrades, parse_target
from etcdkit.server.requests.recheck import always_permitted
from tests.support.event_loop import run
from tests.unit.log_lines import Lines, logger_with
from tests.unit.server.membership.applied_log import Log
from tests.unit.server.membership.cluster_double import open_cluster


@pytest.mark.parametrize(
    ("text", "target"),
    [
        ("3.4", (3, 4)),
        ("3.4.0", (3, 4)),
        ("3.4.7", (3, 4)),
        ("03.4", (3, 4)),
        ("3.4.0-rc.1", (3, 4)),
        ("3.4.0-", (3, 4)),
        ("3.4.0+git", (3, 4)),
        ("9223372036854775807.1", (9223372036854775807, 1)),
        ("0" * 6000 + "3.4", (3, 4)),
    ],
)
def test_versions(text: str, target: tuple[int, int]) -> None:
    """Each was tried with a real 3.5.1 (see tests/compat/versions/test_downgrade_real.py)."""
    assert parse_target(text) == target


@pytest.mark.parametrize(
    "text",
    ["", "x", "3", "v3.4", "3.4.", "-1.2", "3.4.0.0", "3.4-rc", "٣.٤", "3.4\n", "9223372036854775808.1", "9" * 6000],
)
def test_what_is_no_version(text: str) -> None:
    with pytest.raises(WrongDowngradeVersionFormat):
        parse_target(text)


def test_from_allowing_to_ending(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, []) as cluster:
            log, lines = Log(cluster), Lines()
            downgrades = Downgrades(log, cluster.membership, logger_with(lines))
            with pytest.raises(ClusterVersionUnavailable):
                await downgrades.validate("3.4", recheck=always_permitted)
            cluster.membership.set_version("3.5.0", mirror=True)
            for wrong in ("3.5", "3.3", "3.6", "4.4"):
                with pytest.raises(InvalidDowngradeTargetVersion):
                    await downgrades.enable(wrong, recheck=always_permitted)
            assert await downgrades.validate("3.4.9", recheck=always_permitted) == "3.5.0"
            with pytest.raises(NoInflightDowngrade):
                await downgrades.cancel(recheck=always_permitted)
            assert log.proposed == []

            assert await downgrades.enable("3.4.9", recheck=always_permitted) == "3.5.0"
            assert cluster.membership.downgrade_target == "3.4.0"
            for verb in (downgrades.validate, downgrades.enable):
                with pytest.raises(DowngradeInProcess):
                    await verb("3.4", recheck=always_permitted)
            assert await downgrades.cancel(recheck=always_permitted) == "3.5.0"
            assert cluster.membership.downgrade_target == ""
            assert log.proposed == [(True, b"3.4.0"), (False, b"")]
            assert [line["msg"] for line in lines.lines].count("reject downgrade request") == 5

    run(scenario())


def test_what_others_decided_a_moment_ago_counts(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, []) as cluster:
            cluster.membership.set_version("3.5.0", mirror=True)
            log = Log(cluster)
            downgrades = Downgrades(log, cluster.membership, logger_with(Lines()))
            log.decided_elsewhere = "3.4.0"
            with pytest.raises(DowngradeInProcess):
                await downgrades.validate("3.4", recheck=always_permitted)
            cluster.membership.set_downgrade("", mirror=True)
            assert await downgrades.cancel(recheck=always_permitted) == "3.5.0"
            log.failure = Timeout()
            with pytest.raises(Timeout):
                await downgrades.cancel(recheck=always_permitted)

    run(scenario())
