"""Splits a line of an interactive command (txn, watch -i) into words.

    put key "a value\\n" 'another one'

ASCII spaces and tabs separate words; spaces of other scripts are part of a word.
A word in quotes ends at the closing quote: within "..." Go's escapes are replaced, within '...' nothing is.
`split_line` ignores a quote that is never closed.
"""

import re
from typing import Final

from etcdkit.base.go.text import REGEXP_SPACES, GoError, unquote
from etcdkit.cli.common.exits import INVALID_INPUT, Exit

_WORD: Final = re.compile(
    rf"""
      "(?P<escaped>(?:[^"\\]|\\.)*)"      # read as a Go string literal
    | '(?P<literal>[^']*)'                # as it is
    | (?P<bare>[^{REGEXP_SPACES}"'][^{REGEXP_SPACES}]*)
    """,
    re.VERBOSE,
)


def has_open_quote(line: str) -> bool:
    return any(quote in _WORD.sub("", line) for quote in "\"'")


def split_line(line: str) -> list[str]:
    """Return the words of a line; an invalid escape ends the program, as in etcdctl."""
    words = []
    for match in _WORD.finditer(line):
        if match["escaped"] is not None:
            try:
                words.append(unquote(match[0]).decode("utf-8", "surrogateescape"))
            except GoError as error:
                raise Exit(INVALID_INPUT, str(error)) from None
        else:
            words.append(match["bare"] if match["bare"] is not None else match["literal"])
    return words
