"""Reads --auto-compaction-mode and --auto-compaction-retention.

    periodic   a duration; a bare number counts hours
    revision   a number of revisions; a duration is accepted too, as its number of nanoseconds, like in etcd

Upstream: embed.parseCompactionRetention.
"""

from dataclasses import dataclass
from typing import Final

from etcdkit.base.go.duration import parse_nanoseconds
from etcdkit.base.go.text import GoError, read_integer
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError

PERIODIC: Final = "periodic"
REVISION: Final = "revision"
MODES: Final = ("", PERIODIC, REVISION)
HOUR_NANOSECONDS: Final = 3_600 * 1_000_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class CompactionRetention:
    """How much history to keep; all of it if both are 0."""

    period_seconds: float = 0.0
    revisions: int = 0


def read_compaction_retention(config: Config) -> CompactionRetention:
    """Return the retention in the settings. Raise StartError with etcd's text."""
    text = config.auto_compaction_retention or "0"
    count = _read_decimal(text)
    is_revision = config.auto_compaction_mode == REVISION
    if count is None:
        try:
            count = parse_nanoseconds(text)
        except GoError as error:
            raise StartError(f"error parsing CompactionRetention: {error}") from None
        if count < 0:  # 3.5.1 accepts it and crashes later (GHSA-pm3m-32r3-7mfh)
            raise StartError(f'error parsing CompactionRetention: negative duration "{text}"')
    elif not is_revision:
        count *= HOUR_NANOSECONDS
    if not config.auto_compaction_mode:
        return CompactionRetention()
    return CompactionRetention(revisions=count) if is_revision else CompactionRetention(period_seconds=count / 1e9)


def find_retention_doubt(config: Config) -> str:
    """Return a warning if the retention probably means something else than its author thinks."""
    revisions, text = read_compaction_retention(config).revisions, config.auto_compaction_retention
    if not revisions or _read_decimal(text) is not None:
        return ""
    return (
        f"--auto-compaction-retention={text} is a duration, but the mode is revision: it keeps {revisions:,} "
        "revisions, one for each nanosecond. Give a number of revisions, or set --auto-compaction-mode=periodic"
    )


def _read_decimal(text: str) -> int | None:
    """Return the number as strconv.Atoi reads it; None if it is invalid or negative."""
    if not text.removeprefix("+").isdigit() or not text.isascii():
        return None
    return read_integer(text.removeprefix("+").lstrip("0") or "0", 0, signed=False)
