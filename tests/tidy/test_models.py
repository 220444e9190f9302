"""tools/models.py takes only a whole search for a pass. The reports are excerpts from those of Spin 6.5.2."""

import re
import shutil

import pytest

from tests.tidy.survey import SOURCE
from tools.models import MODELS, SearchFailed, judge, read_searches

WHOLE = "State-vector 20 byte, depth reached 99, errors: 0\n     1490 states, stored\n"
ENDED = "Warning: Search not completed\nState-vector 20 byte, depth reached 9, errors: 1\n       43 states, stored\n"
VIOLATED = "pan:1: assertion violated (promised==0) (at depth 9)\n" + ENDED


def test_a_whole_search_passes_unless_a_rule_was_off():
    assert judge(WHOLE, must_fail=False) == "holds in all 1,490 states"
    with pytest.raises(SearchFailed, match="nothing fails without this rule"):
        judge(WHOLE, must_fail=True)


def test_a_violation_passes_only_if_a_rule_was_off():
    assert judge(VIOLATED, must_fail=True) == "fails, as it must"
    with pytest.raises(SearchFailed, match="promised==0"):
        judge(VIOLATED, must_fail=False)


@pytest.mark.parametrize("must_fail", [False, True])
@pytest.mark.parametrize(
    ("report", "reason"),
    [
        ("error: max search depth too small\n" + WHOLE, "cut short"),
        ("pan: reached -DMEMLIM bound\nWarning: Search not completed\n" + WHOLE, "cut short"),
        ("Interrupted\nWarning: Search not completed\n" + WHOLE, "cut short"),
        ("", "cut short"),
        ("pan:1: assertion violated - invalid array index (at depth 1)\n" + ENDED, "invalid array index"),
        ("pan:1: invalid end state (at depth 1)\n" + ENDED, "invalid end state"),
    ],
)
def test_a_short_or_broken_search_never_passes(report, reason, must_fail):
    with pytest.raises(SearchFailed, match=reason):
        judge(report, must_fail=must_fail)


def test_a_rule_that_no_search_turns_off_is_refused(tmp_path):
    models = shutil.copytree(MODELS, tmp_path / "models")
    assert {search.model for search in read_searches(models)} == {path.stem for path in models.glob("*.pml")}

    leases = models / "leases.pml"
    leases.write_text(leases.read_text().replace("mtype = {", "mtype = { NEW_RULE,"))
    with pytest.raises(SearchFailed, match="NEW_RULE"):
        read_searches(models)


def test_the_rules_name_files_that_exist():
    text = "".join(path.read_text() for path in MODELS.glob("*.pml"))
    names = re.findall(r"\w+/[\w/]+\.py", text)
    assert names and [name for name in names if not (SOURCE / name).is_file()] == []
