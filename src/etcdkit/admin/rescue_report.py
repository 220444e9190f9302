"""The report of a rescue: what the new data was made of, and what is missing or uncertain."""

from __future__ import annotations

from typing import Final

from etcdkit.base.key_text import safe_text
from etcdkit.server.repair.rescue import Rescued

UNAPPLIED: Final = (
    "The log has later requests. --apply-uncertain applies them, too, but may carry out some that had been refused."
)


def report_of(rescued: Rescued) -> str:
    """Return the report as lines."""
    lines = [f"found: {note}" for note in rescued.notes]
    lines += [f"MISSING: {text}" for text in rescued.missing]
    lines += [f"UNCERTAIN: {text}" for text in rescued.uncertain]
    if rescued.has_unapplied:
        lines.append(UNAPPLIED)
    if not rescued.missing and not rescued.uncertain:
        lines.append("Nothing is missing: the files show no sign of a lost or changed write.")
    return "\n".join([*map(safe_text, lines), ""])
