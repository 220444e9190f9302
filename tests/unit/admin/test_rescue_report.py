"""The last lines say whether anything is missing."""

from __future__ import annotations

from typing import Any

from etcdkit.admin.advice import report_of
from etcdkit.server.repair.rescue import Rescued
from etcdkit.state.v2store import V2Store

UNUSED: Any = None


def test_texts() -> None:
    assert report_of(Rescued(UNUSED, V2Store(), ["a"], ["b", "c"])) == "found: a\nMISSING: b\nMISSING: c\n"
    assert "Nothing is missing" in report_of(Rescued(UNUSED, V2Store()))
    assert report_of(Rescued(UNUSED, V2Store(), uncertain=["d"])) == "UNCERTAIN: d\n"
    assert "--apply-uncertain" in report_of(Rescued(UNUSED, V2Store(), missing=["b"], has_unapplied=True))
