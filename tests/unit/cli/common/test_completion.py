"""What a shell is told while its user types. tests/compat compares it with the real etcdctl and etcdutl."""

import pytest

from etcdkit.cli.common.completion import find_choices, print_choices
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.table import ROOT, inherited_flags


@pytest.mark.parametrize(
    ("typed", "offered", "files"),
    [
        ("lea", "lease", ":4"),
        ("lease ", "grant keep-alive list revoke timetolive", ":4"),
        ("-w json lease gr", "grant", ":4"),
        ("snapshot zz", "", ":4"),
        ("get --pr", "--prefix --print-value-only", ":4"),
        ("get --prefix --pr", "--print-value-only", ":4"),
        ("--endpoints=a --endp", "--endpoints", ":4"),
        ("completion ", "bash zsh fish powershell", ":4"),
        ("help lease gr", "grant", ":4"),
        ("help bogus ", "", ":4"),
        ("put k ", "", ":0"),
        ("get --cacert ", "", ":0"),
        ("get --cacert=", "", ":0"),
        ("bogus ", "", ":0"),
    ],
)
def test_what_may_follow_is_offered(typed: str, offered: str, files: str) -> None:
    choices, last_line = find_choices(ROOT, inherited_flags, typed.split(" "))
    assert (offered.split(), files) == ([name for name, _ in choices], last_line)


def test_descriptions_are_left_out_on_request(capsys: pytest.CaptureFixture[str]) -> None:
    print_choices(ROOT, inherited_flags, ["__complete", "ver"])
    print_choices(ROOT, inherited_flags, ["__completeNoDesc", "ver"])
    assert capsys.readouterr().out == "version\tPrints the version\n:4\nversion\n:4\n"


def test_a_word_to_complete_is_needed() -> None:
    with pytest.raises(Exit, match=r"^requires at least 1 arg\(s\), only received 0$"):
        print_choices(ROOT, inherited_flags, ["__complete"])
