"""The layout of help pages; that it is cobra's: tests/compat/storage/test_etcdutl_real.py."""

import pytest

from etcdkit.cli.common.cobra_usage import usage_text
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import BOOL, STRING, CommandFlag
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdutl.main import run
from etcdkit.cli.etcdutl.table import ROOT

LEAF = Command(
    "leaf",
    "<file>",
    "does it",
    flags=(
        CommandFlag("quick", BOOL, "true", "be quick"),
        CommandFlag("path", STRING, "/x", "where"),
        CommandFlag("y", STRING, "", "why"),
    ),
)
GROUP = Command("tool", "", "a tool", children=(LEAF,))


def test_a_command_shows_its_flags_aligned_with_their_defaults() -> None:
    assert usage_text([GROUP, LEAF]).splitlines()[:7] == [
        "Usage:",
        "  tool leaf <file> [flags]",
        "",
        "Flags:",
        "  -h, --help          help for leaf",
        '      --path string   where (default "/x")',
        "      --quick         be quick (default true)",
    ]


def test_a_group_shows_its_commands() -> None:
    text = usage_text([GROUP])
    assert "  leaf        does it\n" in text


def test_a_command_s_rules_are_in_its_help_and_do_not_follow_an_error(capfd):
    rules = ROOT.find_child("completion").details

    for words in (["completion", "--help"], ["help", "completion"]):
        run(words)
        assert capfd.readouterr().out.startswith(f"{rules}\n\nUsage:\n")

    with pytest.raises(Exit):
        run(["completion", "--bogus"])
    errors = capfd.readouterr().err
    assert "Usage:" in errors and rules not in errors
