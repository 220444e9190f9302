"""The tree of commands, and the search for a command in it, with the rules of Go's cobra.

Rules
  * A name may be shortened if it stays unique among its siblings (`vers`, `lease gran`).
  * Flags may come before the name. A flag without `=` takes the next word as its value, unless it is known to be
    boolean; this also applies to unknown flags.
  * An unknown first word is an error with suggestions; after a group (`lease bogus`) the group gets it, and prints its
    help. A group that etcd lacks refuses it: no script relies on that success.
"""

from collections.abc import Sequence
from importlib import import_module
from typing import Final

from etcdkit.admin.errors import AdminError
from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.exits import exit_of
from etcdkit.cli.common.flags import BOOL, CommandFlag, FlagSet
from etcdkit.cli.common.session import CommandSession

# The maximum number of wrong letters for a suggested name.
SUGGESTION_DISTANCE_MAX: Final = 2


class Command:
    """A command, or a group of them. `module` names the file that runs it: in `command`, or with dots in `cli`."""

    __slots__ = (
        "name",
        "arguments",
        "summary",
        "details",
        "flags",
        "module",
        "function",
        "children",
        "deprecated",
        "required",
        "shows_flags",
        "choices",
        "argument_count",
        "is_addition",
    )

    def __init__(
        self,
        name: str,
        arguments: str,
        summary: str,
        *,
        details: str = "",
        flags: Sequence[CommandFlag] = (),
        module: str = "",
        function: str = "run",
        children: Sequence[Command] = (),
        deprecated: str = "",
        required: Sequence[str] = (),
        shows_flags: bool = True,
        choices: Sequence[str] = (),
        argument_count: int | None = None,
        is_addition: bool = False,
    ) -> None:
        self.name = name
        self.arguments = arguments
        self.summary = summary
        self.details = details
        self.flags = flags
        self.module = module
        self.function = function
        self.children = children
        self.deprecated = deprecated
        self.required = required  # flags that are required
        self.shows_flags = shows_flags  # whether its usage line ends in [flags]
        self.choices = choices  # if it takes one of a few words
        self.argument_count = argument_count  # etcdutl: another number is refused, with the usage
        self.is_addition = is_addition  # etcd lacks it, so it takes no abbreviation away: `us` means `user`

    @property
    def own_flags(self) -> list[CommandFlag]:
        """Its flags and `--help`, without those that it inherits."""
        return [*self.flags, CommandFlag("help", BOOL, "false", f"help for {self.name}", shorthand="h")]

    def run(self, session: CommandSession) -> None:
        """Import its function, and call it. Raise Exit for every failure."""
        if self.deprecated:
            session.print_error(f"Deprecated: {self.deprecated}\n\n")
        module = self.module if "." in self.module else f"{session.program}.command.{self.module}"
        try:
            getattr(import_module(f"etcdkit.cli.{module}"), self.function)(session)
        except (AdminError, StorageError) as error:
            raise exit_of(error) from None

    def find_child(self, word: str) -> Command | None:
        """Return the child called `word`, or the only one whose name begins with it."""
        matches = [child for child in self.children if child.name.startswith(word)]
        exact = next((child for child in matches if child.name == word), None)
        matches = [child for child in matches if not child.is_addition] or matches
        return exact or (matches[0] if len(matches) == 1 else None)


class Found:
    """The result of the search: the path from the root (its last item is the command), and the remaining words."""

    __slots__ = ("path", "words")

    def __init__(self, path: list[Command], words: list[str]) -> None:
        self.path = path
        self.words = words

    @property
    def command(self) -> Command:
        return self.path[-1]


class UnknownCommand(Exception):
    """A word is not a command of its group; the text is cobra's, including suggestions."""

    def __init__(self, text: str, word: str, group: Command) -> None:
        super().__init__(text)
        self.word = word
        self.group = group


def find(root: Command, global_flags: FlagSet, words: Sequence[str]) -> Found:
    """Follow the words from the root; raises UnknownCommand."""
    path = [root]
    left = list(words)
    known = global_flags
    while (at := _first_argument(left, known)) is not None:
        child = path[-1].find_child(left[at]) if left[at] else None
        if child is None:
            if len(path) == 1 or path[-1].is_addition:
                raise UnknownCommand(_unknown_text(path[-1], left[at]), left[at], path[-1])
            break
        path.append(child)
        del left[at]
        if not child.children:
            break
        if child.flags:
            known = FlagSet([*child.flags, *known.by_name.values()])
    return Found(path, left)


def _first_argument(words: Sequence[str], flags: FlagSet) -> int | None:
    """Return the position of the first word that is neither a flag nor a flag's value."""
    at = 0
    while at < len(words):
        word = words[at]
        if word == "--":
            return None
        if not word.startswith("-") or word == "-":
            return at
        at += 2 if _takes_next_word(word, flags) else 1
    return None


def _takes_next_word(word: str, flags: FlagSet) -> bool:
    if "=" in word:
        return False
    if word.startswith("--"):
        flag = flags.by_name.get(word[2:])
    elif len(word) == 2:
        flag = flags.by_shorthand.get(word[1:])
    else:
        return False
    return flag is None or flag.kind != BOOL


def _unknown_text(root: Command, word: str) -> str:
    lines = [f'unknown command "{word}" for "{root.name}"']
    suggested = [child.name for child in root.children if _is_similar(word, child)]
    if suggested:
        lines += ["", "Did you mean this?", *(f"\t{name}" for name in suggested), ""]
    return "\n".join(lines)


def _is_similar(word: str, command: Command) -> bool:
    """An addition must be closer, so that etcd's messages stay as they are: `foo` does not suggest `top`."""
    word, name = word.lower(), command.name.lower()
    return name.startswith(word) or _distance(word, name) <= (1 if command.is_addition else SUGGESTION_DISTANCE_MAX)


def _distance(left: str, right: str) -> int:
    """Return the edit distance: how many letters must be added, removed or changed."""
    row = list(range(len(right) + 1))
    for i, letter in enumerate(left, 1):
        diagonal, row[0] = row[0], i
        for j, other in enumerate(right, 1):
            diagonal, row[j] = row[j], min(row[j] + 1, row[j - 1] + 1, diagonal + (letter != other))
    return row[-1]
