"""--auto-compaction-mode and --auto-compaction-retention."""

import pytest

from etcdkit.embed.settings.compaction_retention import CompactionRetention, read_compaction_retention
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError


@pytest.mark.parametrize(
    ("mode", "retention", "wanted"),
    [
        ("periodic", "0", CompactionRetention()),
        ("periodic", "5", CompactionRetention(period_seconds=5 * 3600.0)),
        ("periodic", "010", CompactionRetention(period_seconds=10 * 3600.0)),
        ("periodic", "5m30s", CompactionRetention(period_seconds=330.0)),
        ("revision", "1000", CompactionRetention(revisions=1000)),
        ("revision", "1us", CompactionRetention(revisions=1000)),
        ("", "1", CompactionRetention()),
    ],
)
def test_a_retention_is_a_period_or_revisions(mode: str, retention: str, wanted: CompactionRetention) -> None:
    assert read_compaction_retention(Config(auto_compaction_mode=mode, auto_compaction_retention=retention)) == wanted


def test_an_invalid_retention_is_refused() -> None:
    with pytest.raises(StartError, match="error parsing CompactionRetention: time: invalid duration"):
        read_compaction_retention(Config(auto_compaction_retention="x"))


@pytest.mark.parametrize("mode", ["periodic", "revision"])
@pytest.mark.parametrize("retention", ["-1", "-5m", "-1ns"])
def test_a_negative_retention_is_refused(mode: str, retention: str) -> None:
    """GHSA-pm3m-32r3-7mfh."""
    with pytest.raises(StartError, match="error parsing CompactionRetention: "):
        read_compaction_retention(Config(auto_compaction_mode=mode, auto_compaction_retention=retention))
