"""YAML loader that reads values like etcd: unquoted words by the rules of go-yaml, then everything as JSON.

    8.589934592e+09, 1e6      integers, because template engines write large ones like this
    0o17, 017, 0x1F, 1_000    integers
    y, n, on, off, yes, no    booleans
    12:30, 2024-01-02         text (PyYAML's own rules would return 750 and a date)

Of several documents only the first one counts. Of equal keys the last one counts, also if it comes from a merge (`<<`).

Upstream: resolve.go of gopkg.in/yaml.v2, and sigs.k8s.io/yaml.
"""

import math
import re
from collections.abc import Iterator
from contextlib import suppress
from decimal import Decimal
from itertools import pairwise
from typing import Any, Final

import yaml

from etcdkit.base.go.text import read_integer

# libyaml's loader is faster, and its error texts are those of etcd; all common builds of PyYAML include it.
_Base: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)

_WORDS: Final[dict[str, object]] = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
}
# Values that JSON cannot represent.
_NO_NUMBERS: Final = {
    **dict.fromkeys((".nan", ".NaN", ".NAN"), "NaN"),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF"), "+Inf"),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), "-Inf"),
}
_FLOAT: Final = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_INT64_MIN: Final = -(1 << 63)
_UINT64_MAX: Final = (1 << 64) - 1
# Go's JSON writes smaller numbers without an exponent, so they can be integers.
_EXPONENT_FROM: Final = 1e21

# A configuration has a hundred keys, in two levels. Aliases let a small file stand for billions.
VALUES_MAX: Final = 100_000
DEPTH_MAX: Final = 100
# A long text counts as several values.
_CHARACTERS_PER_VALUE: Final = 100

_PLAIN: Final = "!plain"
_MERGE: Final = "tag:yaml.org,2002:merge"
_SCALARS: Final = ("bool", "int", "float", "null", "timestamp")


class EncodingError(ValueError):
    """The bytes are no text in UTF-8, or in UTF-16 with its mark."""


class GoLoader(_Base):  # type: ignore[misc]
    """PyYAML's safe loader with go-yaml's rules for unquoted words."""

    yaml_implicit_resolvers = {"<": [(_MERGE, re.compile("<<$"))], None: [(_PLAIN, re.compile(""))]}

    def flatten_mapping(self, node: yaml.MappingNode) -> None:
        """Put merged keys in the place of their `<<`; PyYAML would put them first."""
        parts, node.value = [yaml.MappingNode(node.tag, [pair]) for pair in node.value], []
        for part in parts:
            super().flatten_mapping(part)
            node.value += part.value


# A tag does not change how a word is read, so a value that does not fit its tag is refused like any other wrong value.
for _tag in (_PLAIN, _MERGE, *(f"tag:yaml.org,2002:{name}" for name in _SCALARS)):
    GoLoader.add_constructor(_tag, lambda loader, node: read_plain(node.value))


def load_document(content: bytes) -> Any:
    """Return the document as JSON values. Raise ValueError with the text of Go's libraries."""
    _check_size(content)
    try:
        loader = GoLoader(content)
        try:
            return loader.get_data()
        finally:
            loader.dispose()
    except yaml.MarkedYAMLError as error:
        raise ValueError(f"yaml: {_place(error)}{error.problem}") from None
    except yaml.reader.ReaderError as error:
        raise EncodingError(f"yaml: {error.reason}") from None
    except yaml.YAMLError as error:
        raise ValueError(f"yaml: {error}") from None


def _check_size(content: bytes) -> None:
    """Raise ValueError if the documents, with their aliases expanded, exceed the limits. This builds no value."""
    count = 0
    sizes: dict[str | None, int] = {}  # by anchor
    unfinished: list[tuple[str | None, int]] = []  # of each open map or list: its anchor, and the count before it
    with suppress(yaml.YAMLError):  # the loader reports it, if it is in the first document
        for event in yaml.parse(content, Loader=GoLoader):
            if isinstance(event, yaml.AliasEvent):
                if any(anchor == event.anchor for anchor, _ in unfinished):
                    raise ValueError(f"yaml: anchor '{event.anchor}' value contains itself")
                count += sizes.get(event.anchor, 1)
            elif isinstance(event, yaml.CollectionStartEvent):
                unfinished.append((event.anchor, count))
                count += 1
            elif isinstance(event, yaml.CollectionEndEvent):
                anchor, before = unfinished.pop()
                sizes[anchor] = count - before
            elif isinstance(event, yaml.ScalarEvent):
                sizes[event.anchor] = size = 1 + len(event.value) // _CHARACTERS_PER_VALUE
                count += size
            if count > VALUES_MAX:
                raise ValueError(
                    f"yaml: document is too large or contains excessive aliasing: over {VALUES_MAX} values"
                )
            if len(unfinished) > DEPTH_MAX:
                raise ValueError(f"yaml: exceeded max depth of {DEPTH_MAX}")


def find_dropped_keys(content: bytes) -> Iterator[tuple[str, object, int]]:
    """Yield path, value and line of the keys that are repeated below or are in a later document."""
    loader = GoLoader("")
    with suppress(yaml.YAMLError, ValueError):  # in a later document, which etcd does not parse
        for number, root in enumerate(yaml.compose_all(content, Loader=GoLoader)):
            for prefix, node, pairs in list(_find_maps(root, "", set())):
                loader.flatten_mapping(node)
                last = {key.value: key for key, _ in node.value if isinstance(key, yaml.ScalarNode)}
                for key, value in pairs:
                    if node is root if number else last[key.value] is not key:
                        yield prefix + key.value, loader.construct_document(value), key.start_mark.line + 1


def _find_maps(node: Any, prefix: str, seen: set[yaml.Node]) -> Iterator[tuple[str, yaml.MappingNode, list[Any]]]:
    """Yield each map once, with its path and its own pairs. Merged ones are meant to be overridden."""
    if isinstance(node, yaml.MappingNode) and node not in seen and prefix.count(".") < 2:  # as deep as TLS maps
        seen.add(node)
        pairs = [(key, value) for key, value in node.value if isinstance(key, yaml.ScalarNode) and key.tag != _MERGE]
        yield prefix, node, pairs
        for key, value in pairs:
            yield from _find_maps(value, f"{prefix}{key.value}.", seen)


def find_anchored_keys(content: bytes) -> Iterator[str]:
    """Yield the keys whose value is a map with an anchor."""
    with suppress(yaml.YAMLError):  # in a later document
        for key, value in pairwise(yaml.parse(content, Loader=GoLoader)):
            if isinstance(key, yaml.ScalarEvent) and isinstance(value, yaml.MappingStartEvent) and value.anchor:
                yield key.value


def _place(error: yaml.MarkedYAMLError) -> str:
    """Return the error's line as go-yaml counts: the parser from 0, the scanner from 1; never the first line."""
    problem, context = error.problem_mark, error.context_mark
    if problem is not None and problem.line:
        return f"line {problem.line + isinstance(error, yaml.scanner.ScannerError)}: "
    return f"line {context.line}: " if context is not None and context.line else ""


def read_plain(text: str) -> object:
    """Return the value of an unquoted word."""
    if text in _WORDS:
        return _WORDS[text]
    if text in _NO_NUMBERS:
        raise ValueError(f"json: unsupported value: {_NO_NUMBERS[text]}")
    digits = text.replace("_", "") if text[0] in "+-.0123456789" else ""
    number = read_integer(digits, 0, signed=True)
    if number is not None and _INT64_MIN <= number <= _UINT64_MAX:
        return number
    value = float(digits) if _FLOAT.fullmatch(digits) else math.inf
    if math.isinf(value):
        return text
    # repr gives the shortest exact digits, which JSON shows, too.
    return int(Decimal(repr(value))) if value.is_integer() and abs(value) < _EXPONENT_FROM else value
