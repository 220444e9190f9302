"""Command line flags for API 2: the syntax of Go's `flag` package, but flags may also follow the arguments.

Rules
  * `-name` and `--name` are the same; a boolean takes a value only with `=`, every other flag also the next word.
  * A group's flags end at the first argument. A command's flags may be anywhere: they are moved to the front, each with
    the word after it. A word that begins with `-` but is not a flag of the command is an argument if one comes before
    it.
  * Upstream also moves the word after a boolean, and so takes all later flags for arguments, which most commands then
    ignore. Here they are flags, unless the command uses them as arguments, such as the value of `mk`.
  * Behind the arguments that a command uses, a global flag counts, and an unknown flag is an error. Upstream ignores
    both.
  * `--` ends the flags.
  * A flag has one or two names; using both in one command line is an error.

Upstream: github.com/urfave/cli 1.22 (Command.parseFlags, reorderArgs) over Go's flag package.
"""

from collections.abc import Sequence

from etcdkit.base.go.flags import invalid_value_text, short_reason, take_flags
from etcdkit.base.go.text import GoError
from etcdkit.cli.common.flags import STRINGS, CommandFlag, FlagError, FlagSet, FlagValue, ParsedFlags


class TwoForms(FlagError):
    """A flag was given by both of its names."""


class RepeatedFlag(CommandFlag):
    """A flag that may be given several times. Commas are part of the value."""

    def __init__(self, name: str, usage: str) -> None:
        super().__init__(name, STRINGS, "", usage)

    def parse(self, text: str) -> FlagValue:
        return [text]


def names_of(flag: CommandFlag) -> list[str]:
    """Return the flag's names, the long one first."""
    return [flag.name, flag.shorthand] if flag.shorthand else [flag.name]


def parse_group_flags(flags: Sequence[CommandFlag], words: Sequence[str]) -> ParsedFlags:
    """Parse flags up to the first argument; this and all following words are the arguments. Raise FlagError."""
    parser = _Parser(flags)
    try:
        parser.run(words)
    except FlagError:
        parser.check_forms()
        raise
    parser.check_forms()
    return parser.parsed


def parse_command_flags(flags: Sequence[CommandFlag], words: Sequence[str], used: int = 1) -> ParsedFlags:
    """Parse flags at any position, for a command that uses so many arguments. Raise FlagError.

    `dash_index` is the number of arguments before `--`.
    """
    parsed = _parse_sorted(flags, words, as_upstream=True)
    return parsed if len(parsed.arguments) <= used else _parse_sorted(flags, words, as_upstream=False)


def take_late_options(flags: Sequence[CommandFlag], options: ParsedFlags, command: ParsedFlags, used: int) -> None:
    """Add the global `flags` behind the `used` arguments of a command to `options`. Raise FlagError."""
    parser = _Parser(flags)
    parser.parsed = options
    words = command.arguments[used : command.dash_index]
    while words:
        parser.run(words)
        words = options.arguments[1:]


def _parse_sorted(flags: Sequence[CommandFlag], words: Sequence[str], *, as_upstream: bool) -> ParsedFlags:
    parser = _Parser(flags)
    moved, arguments, dash_index = _sort_words(parser.by_name, words, as_upstream=as_upstream)
    parser.run([*moved, *([] if dash_index is None else ["--"]), *arguments])
    parser.check_forms()
    parser.parsed.dash_index = dash_index
    return parser.parsed


def _sort_words(
    by_name: dict[str, CommandFlag], words: Sequence[str], *, as_upstream: bool
) -> tuple[list[str], list[str], int | None]:
    """Return the flags with the words after them, the other words, and how many of these came before `--`."""
    flags: list[str] = []
    others: list[str] = []
    may_be_value = False
    for at, word in enumerate(words):
        flag = _find_flag(by_name, word)
        if may_be_value and flag is None:
            may_be_value = False
            flags.append(word)
        elif word == "--":
            return flags, others + list(words[at + 1 :]), len(others)
        elif flag is not None:
            may_be_value = "=" not in word and (as_upstream or not flag.is_boolean)
            flags.append(word)
        else:
            others.append(word)
    return flags, others, None


def _find_flag(by_name: dict[str, CommandFlag], word: str) -> CommandFlag | None:
    if word in ("-", "--") or not word.startswith("-"):
        return None
    name = word[2:] if word.startswith("--") else word[1:]
    return by_name.get(name.removeprefix("-").partition("=")[0])


class _Parser:
    """One pass over the words of a command line."""

    def __init__(self, flags: Sequence[CommandFlag]) -> None:
        self.by_name = {name: flag for flag in flags for name in names_of(flag)}
        self.parsed = ParsedFlags(FlagSet(flags))
        self._flags = flags
        self._used_names: set[str] = set()

    def run(self, words: Sequence[str]) -> None:
        self.parsed.arguments = list(words)
        try:
            for name, flag, text in take_flags(self.parsed.arguments, self.by_name):
                self._set(name, flag, text)
        except GoError as error:
            raise FlagError(str(error)) from None

    def check_forms(self) -> None:
        """Raise TwoForms if both names of a flag were used."""
        for flag in self._flags:
            if flag.shorthand and {flag.name, flag.shorthand} <= self._used_names:
                raise TwoForms(f"Cannot use two forms of the same flag: {flag.shorthand} {flag.name}")

    def _set(self, name: str, flag: CommandFlag, text: str) -> None:
        try:
            self.parsed.set(flag.name, text)
        except GoError as error:
            raise FlagError(f"{invalid_value_text(name, flag, text)}: {short_reason(error)}") from None
        self._used_names.add(name)
