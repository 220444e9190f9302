"""Flags in Go's syntax, also behind the arguments."""

import pytest

from etcdkit.cli.common.flags import FlagError
from etcdkit.cli.etcdctl2.flags import TwoForms, parse_command_flags, parse_group_flags
from etcdkit.cli.etcdctl2.table import COMMANDS, GLOBAL_FLAGS

LS = next(command for command in COMMANDS if command.name == "ls").flags
SET = next(command for command in COMMANDS if command.name == "set").flags


def test_a_groups_flags_end_at_the_first_argument() -> None:
    parsed = parse_group_flags(GLOBAL_FLAGS, ["-o", "json", "-debug", "--timeout=3s", "ls", "--sort"])
    assert (parsed.string("output"), parsed.boolean("debug"), parsed.seconds("timeout")) == ("json", True, 3)
    assert parsed.arguments == ["ls", "--sort"]


@pytest.mark.parametrize(
    ("line", "arguments", "dash_index"),
    [
        ("key value --ttl 5", ["key", "value"], None),
        ("key --ttl=5 value", ["key", "value"], None),
        ("--ttl 5 key -1", ["key", "-1"], None),
        ("--ttl 5 -- key -1", ["key", "-1"], 0),
        ("key --ttl 5 -- -1 --ttl", ["key", "-1", "--ttl"], 1),
        ("key - --ttl 5", ["key", "-"], None),
    ],
)
def test_a_commands_flags_may_stand_anywhere(line: str, arguments: list[str], dash_index: int | None) -> None:
    parsed = parse_command_flags(SET, line.split())
    assert (parsed.integer("ttl"), parsed.arguments, parsed.dash_index) == (5, arguments, dash_index)


def test_a_word_behind_a_boolean_flag_does_not_end_the_flags() -> None:
    parsed = parse_command_flags(LS, ["--sort", "/x", "--recursive"])
    assert (parsed.boolean("sort"), parsed.boolean("recursive")) == (True, True)
    assert parsed.arguments == ["/x"]


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (["--nosuch"], "flag provided but not defined: -nosuch"),
        (["---ttl"], "bad flag syntax: ---ttl"),
        (["--ttl"], "flag needs an argument: -ttl"),
        (["--ttl=x"], 'invalid value "x" for flag -ttl: parse error'),
        (["--ttl", "9" * 20], f'invalid value "{"9" * 20}" for flag -ttl: value out of range'),
    ],
)
def test_errors_have_the_words_of_go(words: list[str], text: str) -> None:
    with pytest.raises(FlagError) as error:
        parse_command_flags(SET, words)
    assert str(error.value) == text


def test_both_names_of_a_flag_are_one_too_many() -> None:
    with pytest.raises(TwoForms, match="^Cannot use two forms of the same flag: r recursive$"):
        parse_command_flags(LS, ["-r", "--recursive"])
    with pytest.raises(TwoForms):
        parse_group_flags(GLOBAL_FLAGS, ["-o", "json", "--output=json", "--nosuch"])
