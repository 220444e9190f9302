"""Converts between a time limit in seconds and a time of `time.monotonic`. None is no limit."""

from __future__ import annotations

from time import monotonic


def deadline_after(seconds: float | None) -> float | None:
    return None if seconds is None else monotonic() + seconds


def seconds_until(deadline: float | None) -> float | None:
    return None if deadline is None else max(deadline - monotonic(), 0.0)
