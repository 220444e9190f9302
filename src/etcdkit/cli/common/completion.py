"""Completion of command lines: the hidden command `__complete`, which a shell asks while its user types.

    $ etcdctl __complete lease gr
    grant	Creates a lease
    :4

The words end with the one at the cursor, which may be empty. The last line tells the shell whether it may offer file
names, too. All of it is as in Go's cobra, so scripts that cobra made for etcdctl work with ours. Our own scripts are in
`completion_scripts`.

Rules
  * After `-`, flags are offered that are not given yet; flags that are required come first, alone.
  * A hidden flag is offered once a letter of its name is typed.
  * Otherwise commands are offered, and required flags.
  * Values of flags and arguments of commands are left to the shell, except the names of contexts.
"""

__lazy_modules__ = ["etcdkit.client.contexts"]

import os
import sys
from collections.abc import Callable, Sequence
from typing import Final

from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.common.flags import STRINGS, CommandFlag, FlagError, FlagSet, ParsedFlags
from etcdkit.cli.common.tree import Command, UnknownCommand, find
from etcdkit.client.contexts import ContextFile

WITHOUT_DESCRIPTIONS: Final = "__completeNoDesc"
FILE_NAMES: Final = ":0"
NO_FILE_NAMES: Final = ":4"
_NAMES: Final = {FILE_NAMES: "ShellCompDirectiveDefault", NO_FILE_NAMES: "ShellCompDirectiveNoFileComp"}

# Words with their descriptions.
type Choices = list[tuple[str, str]]
# Returns the flags that a command (the last of the path) has from its groups and from the program.
type InheritedFlags = Callable[[list[Command]], Sequence[CommandFlag]]


def print_choices(root: Command, inherited_flags: InheritedFlags, words: Sequence[str]) -> None:
    """Run `__complete`, the first of the words."""
    name, *typed = words
    if not typed:
        raise Exit(ERROR, "requires at least 1 arg(s), only received 0")
    choices, files = find_choices(root, inherited_flags, typed)
    for choice, description in choices:
        print(choice if name == WITHOUT_DESCRIPTIONS else f"{choice}\t{description}")
    print(files, flush=True)
    print(f"Completion ended with directive: {_NAMES[files]}", file=sys.stderr)


def find_choices(root: Command, inherited_flags: InheritedFlags, words: Sequence[str]) -> tuple[Choices, str]:
    """Return what may stand in place of the last word, with descriptions, and FILE_NAMES or NO_FILE_NAMES."""
    *before, typed = words
    root_flags = FlagSet(inherited_flags([root]))
    if "context" in root_flags.by_name and (before[-1:] == ["--context"] or typed.startswith("--context=")):
        return _matching(typed.removeprefix("--context="), _context_choices()), NO_FILE_NAMES
    try:
        found = find(root, root_flags, before)
        command = found.command
        flags = [*_by_name(inherited_flags(found.path)), *_by_name(command.flags)]
        # It refuses a last flag without a value, too: that value is what the user types.
        given = FlagSet(flags).parse(found.words)
    except UnknownCommand, FlagError:
        return [], FILE_NAMES
    if typed.startswith("-"):
        return _flag_choices(typed, flags, given, command)
    if command.module.endswith(".help"):
        return _matching(typed, _explained(root, root_flags, given.arguments)), NO_FILE_NAMES
    offered = [] if given.arguments else _word_choices(command)
    choices = _matching(typed, offered) + _flag_names(typed, flags, given, command.required)
    return choices, NO_FILE_NAMES if offered else FILE_NAMES


def _by_name(flags: Sequence[CommandFlag]) -> list[CommandFlag]:
    return sorted(flags, key=lambda flag: flag.name)


def _matching(typed: str, offered: Choices) -> Choices:
    return [(word, text) for word, text in offered if word.startswith(typed)]


def _word_choices(command: Command) -> Choices:
    children = sorted(command.children, key=lambda child: child.name)
    return [(child.name, child.summary) for child in children] or [(word, "") for word in command.choices]


def _context_choices() -> Choices:
    try:
        return [(name, "") for name in sorted(ContextFile(os.environ).tables) if name.isprintable()]
    except ValueError:
        return []


def _explained(root: Command, root_flags: FlagSet, words: Sequence[str]) -> Choices:
    """Return the commands that `help` can explain after `words`."""
    try:
        return _word_choices(find(root, root_flags, words).command)
    except UnknownCommand:
        return []


def _flag_choices(
    typed: str, flags: Sequence[CommandFlag], given: ParsedFlags, command: Command
) -> tuple[Choices, str]:
    if "=" in typed:
        return [], FILE_NAMES
    required = _flag_names(typed, flags, given, command.required)
    offered = [flag.name for flag in flags if typed.strip("-") or not flag.is_hidden]
    return required or _flag_names(typed, flags, given, offered), NO_FILE_NAMES


def _flag_names(typed: str, flags: Sequence[CommandFlag], given: ParsedFlags, names: Sequence[str]) -> Choices:
    """Return the forms of those flags that may still be given. Lists may be given again."""
    left = [flag for flag in flags if flag.name in names and (flag.kind == STRINGS or not given.is_given(flag.name))]
    forms = [
        (form, flag.usage)
        for flag in left
        for form in (f"--{flag.name}", f"-{flag.shorthand}" if flag.shorthand else "")
    ]
    return _matching(typed, [(form, usage) for form, usage in forms if form])
