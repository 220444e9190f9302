"""The command line syntax of Go's `flag` package, with its error texts.

-name x   --name x   -name=x   --name=x      all the same
--pre-vote   --pre-vote=false                a boolean takes its value after `=` only
--                                           ends the flags, as does the first argument that is not a flag
"""

from collections.abc import Iterator, Mapping
from typing import Protocol

from etcdkit.base.go.text import GoError, quote_text


class GoFlag(Protocol):
    @property
    def is_boolean(self) -> bool: ...


class UndefinedFlag(GoError):
    def __init__(self, name: str) -> None:
        super().__init__(f"flag provided but not defined: -{name}")
        self.name = name


def take_flags[Flag: GoFlag](words: list[str], by_name: Mapping[str, Flag]) -> Iterator[tuple[str, Flag, str]]:
    """Remove the leading flags from `words`; yield the name, the flag and the value of each. Raise GoError."""
    while words and len(words[0]) > 1 and words[0].startswith("-"):
        word = words.pop(0)
        if word == "--":
            return
        body = word[1:].removeprefix("-")
        if body[0] in "-=":
            raise GoError(f"bad flag syntax: {word}")
        name, equals, text = body.partition("=")
        if name not in by_name:
            raise UndefinedFlag(name)
        flag = by_name[name]
        if not equals:
            if not flag.is_boolean and not words:
                raise GoError(f"flag needs an argument: -{name}")
            text = "true" if flag.is_boolean else words.pop(0)
        yield name, flag, text


def invalid_value_text(name: str, flag: GoFlag, text: str) -> str:
    kind, preposition = ("boolean value", "for") if flag.is_boolean else ("value", "for flag")
    return f"invalid {kind} {quote_text(text)} {preposition} -{name}"


def short_reason(error: GoError) -> str:
    """Return what `flag` prints instead of an error of strconv or time."""
    return "value out of range" if str(error).endswith("value out of range") else "parse error"
