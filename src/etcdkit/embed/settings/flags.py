"""Command line parser: reads flags like Go's flag package, with the same error texts.

The result, ParsedServerFlags, only stores the given values; `precedence` makes a Config of it.
"""

from collections.abc import Sequence
from typing import Any, Final

from etcdkit.base.go.duration import parse_nanoseconds
from etcdkit.base.go.flags import UndefinedFlag, invalid_value_text, short_reason, take_flags
from etcdkit.base.go.text import SPACES, GoError, parse_bool, parse_int, parse_uint, quote_text
from etcdkit.base.go.urls import UrlError, parse_urls
from etcdkit.embed.settings.feature_gates import GATES, STAGE_GATES, format_gates, parse_gates
from etcdkit.embed.settings.flag_table import BY_NAME, ServerFlag

INVALID_VALUE: Final = "invalid value"

# Other words for the choices "true" and "false": those that YAML has.
_SWITCH_WORDS: Final = dict.fromkeys(("on", "yes", "y", "1"), "true") | dict.fromkeys(("off", "no", "n", "0"), "false")

# [lowest, highest] value of each integer kind; Go's int and uint have 64 bits here.
NUMBER_RANGES: Final = frozendict(
    int=(-(1 << 63), (1 << 63) - 1),
    int64=(-(1 << 63), (1 << 63) - 1),
    uint=(0, (1 << 64) - 1),
    uint32=(0, (1 << 32) - 1),
    uint64=(0, (1 << 64) - 1),
)


class UsageError(Exception):
    """The command line is invalid; `str()` begins with Go's text. The usage follows, and the exit code is 2."""


class HelpWanted(Exception):
    """-h, -help or --help was given."""


class ParsedServerFlags:
    """Parsed values by flag name, in the given order; the last one counts."""

    def __init__(self) -> None:
        self.values: dict[str, object] = {}  # Invariant: keys are in BY_NAME or FILE_ONLY; values are parsed.
        self.ignored: list[str] = []  # flags of etcd 0.4 that were given
        self.positional: list[str] = []
        self.warnings: list[tuple[str, dict[str, Any]]] = []  # for the log, which is not open yet

    def warn(self, text: str, **fields: object) -> None:
        self.warnings.append((text, fields))

    def set(self, flag: ServerFlag, text: str) -> None:
        """Store a value. Raise ValueError with Go's text if it is invalid."""
        if flag.kind == "ignored":
            self.ignored.append(flag.name)
        elif flag.kind == "gates":  # repeated, it adds up
            self.values[flag.name] = format_gates(parse_gates(str(self.values.get(flag.name, "")), text))
        else:
            self.values[flag.name] = parse_value(flag, text)


def parse_arguments(arguments: Sequence[str]) -> ParsedServerFlags:
    """Parse the arguments that follow the program's name."""
    parsed = ParsedServerFlags()
    parsed.positional = list(arguments)
    try:
        for name, flag, text in take_flags(parsed.positional, BY_NAME):
            _set(parsed, flag, text, invalid_value_text(name, flag, text))
    except GoError as error:
        if isinstance(error, UndefinedFlag) and error.name in ("help", "h"):
            raise HelpWanted from None
        raise UsageError(str(error)) from None
    return parsed


def _set(parsed: ParsedServerFlags, flag: ServerFlag, text: str, complaint: str) -> None:
    try:
        parsed.set(flag, text)
    except ValueError as error:
        advice = choices_text(flag)
        raise UsageError(f"{complaint}: {error}" + (f"\n{advice}" if advice else "")) from None


def choices_text(flag: ServerFlag) -> str:
    """Return the text that lists the valid values of a flag; empty if any value is allowed."""
    if flag.kind == "gates":
        return f"known gates, each with =true or =false: {', '.join(sorted({*GATES, *STAGE_GATES}))}"
    return f"valid values: {', '.join(flag.choices)}" if flag.choices else ""


def parse_value(flag: ServerFlag, text: str) -> object:
    """Return the value of a flag, a variable or a key for Config. Raise ValueError with Go's text."""
    kind = flag.kind
    if kind == "gates":
        parse_gates(text)
    if kind in ("string", "gates"):
        return text
    if kind in ("bool", "duration") or kind in NUMBER_RANGES:
        return _parse_scalar(kind, text)
    if kind in ("urls", "urls-or-star"):
        return _parse_url_list(flag, text)
    if kind == "strings":
        return () if text == flag.default == "" else tuple(sorted(set(_split(text))))
    if kind == "cipher-suites":
        return tuple(_split(text)) if text else ()
    assert kind == "select", kind
    if "true" in flag.choices:
        text = _SWITCH_WORDS.get(text.lower(), text.lower())
    if text not in flag.choices:
        # Only this flag's error quotes the value.
        raise ValueError(f"{INVALID_VALUE} {quote_text(text)}" if flag.name == "v2-deprecation" else INVALID_VALUE)
    return text


def _split(text: str) -> list[str]:
    return [item.strip(SPACES) for item in text.split(",")]


def _parse_scalar(kind: str, text: str) -> float:
    if kind == "uint32":
        return parse_uint(text, 0, bits=32)  # Only for this kind, etcd passes on the text of strconv.
    try:
        if kind == "bool":
            return parse_bool(text)
        if kind == "duration":
            return parse_nanoseconds(text) / 1e9
        return parse_int(text, 0) if NUMBER_RANGES[kind][0] < 0 else parse_uint(text, 0)
    except GoError as error:
        raise ValueError(short_reason(error)) from None


def _parse_url_list(flag: ServerFlag, text: str) -> tuple[str, ...]:
    """Return the URLs. An empty list means the default, as in etcd."""
    if flag.kind == "urls-or-star" and text == "*":
        return ("*",)
    if not text:
        return parse_urls(flag.default) if flag.default else ()
    try:
        return parse_urls(text)
    except UrlError as error:
        raise ValueError(str(error)) from None
