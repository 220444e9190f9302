"""The layout of help pages; that it is cobra's: tests/compat/storage/test_etcdutl_real.py."""

from __future__ import annotations

from etcdkit.cli.common.flags import BOOL, STRING, CommandFlag
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdutl.help import usage_text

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
