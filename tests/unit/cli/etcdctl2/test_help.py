"""Help pages in etcdctl's layout."""

from etcdkit.cli.common.flags import BOOL, INT, STRING, CommandFlag
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdctl2.help import command_text, group_text

FLAGS = (
    CommandFlag("long-name", BOOL, "false", "a switch", "l"),
    CommandFlag("p", BOOL, "false", "a short one"),
    CommandFlag("ttl", INT, "0", "a number"),
    CommandFlag("output", STRING, "simple", "a text: `form`", "o"),
)


def test_a_command_shows_its_flags_with_values_and_defaults() -> None:
    assert command_text("etcdctl x", Command("x", "<key>", "does it", flags=FLAGS)).splitlines() == [
        "NAME:",
        "   etcdctl x - does it",
        "",
        "USAGE:",
        "   etcdctl x [command options] <key>",
        "",
        "OPTIONS:",
        "   --long-name, -l         a switch",
        "   -p                      a short one",
        "   --ttl value             a number (default: 0)",
        '   --output form, -o form  a text: form (default: "simple")',
        "   ",
    ]


def test_a_group_lists_its_commands() -> None:
    page = group_text("etcdctl g", "a group", [Command("one", "", "first"), Command("three", "", "second")], FLAGS[:1])
    assert "\nCOMMANDS:\n   one    first\n   three  second\n\nOPTIONS:\n" in page
