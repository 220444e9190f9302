"""The last lines say whether anything is missing."""

from typing import Any

from etcdkit.admin.advice import report_of
from etcdkit.server.repair import findings
from etcdkit.server.repair.findings import Entries
from etcdkit.server.repair.rescue import Rescued
from etcdkit.state.v2store import V2Store

UNUSED: Any = None


def report(*found: findings.RescueFinding) -> str:
    return report_of(Rescued(UNUSED, V2Store(), list(found)))


def test_texts() -> None:
    assert report(findings.LostEntries(Entries(2, 2)), findings.LogFault("a"), findings.LostEntries(Entries(4, 5))) == (
        "found: corrupt log: a\nMISSING: entry 2 of the log\nMISSING: entries 4 to 5 of the log\n"
    )
    assert "Nothing is missing" in report()
    assert "some checks were not possible" in report(findings.UncheckedStart())
    assert report(findings.MoreSuspects(3)) == "UNCERTAIN: each of 3 more values may be corrupt\n"
    assert "--apply-uncertain" in report(findings.UnappliedEntries(Entries(2, 2)))
    assert "--apply-uncertain" in report(findings.UnappliedV2Writes(2))
    assert "--apply-uncertain" not in report(findings.LostV2Writes(2))
