"""JSON as Go reads and writes it, including error texts and escapes, because clients see both.

Python's own parser reads the text; only if it fails, the text is scanned again for Go's error message. Numbers stay
text (`Number`): whether one is a valid int64 is checked where one is needed.

Limits: Python's parser allows a thousand levels of nesting (Go: ten thousand). If the error is far behind the start,
the text is not scanned again, and the message is a general one.
"""

import json
import re
from typing import Any, Final

from etcdkit.state.v2store.codec import encode_string

# Far more than people write by hand; scanning takes ten times as long as parsing.
SCANNED_CHARACTERS_MAX: Final = 64 * 1024

_EARLY_END: Final = "unexpected EOF"
_BEGINNING: Final = "looking for beginning of value"
_GOES_ON: Final = (".", "e", "E")
_WHITE_RUN = re.compile(r"[ \t\r\n]*")
_STRING_RUN = re.compile(r'[^"\\\x00-\x1f]*')
_NUMBER = re.compile(r"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?")


class Number(str):
    """A number as text."""

    __slots__ = ()


class JsonError(ValueError):
    """The text is not valid JSON; the message is Go's."""


class Incomplete(JsonError):
    """The text ends before its value does; the rest may follow."""


def parse_first(text: str, start: int = 0) -> tuple[Any, int]:
    """Return the first value of `text` and its end. Raise JsonError; EOFError if there is only white space."""
    start = _skip_white(text, start)
    if start == len(text):
        raise EOFError
    try:
        value, end = _DECODER.raw_decode(text, start)
    except RecursionError:
        raise JsonError("invalid character '[' exceeded max depth") from None
    except ValueError as error:
        raise _explain(text, start, error) from None
    if isinstance(value, Number) and text[end : end + 1] in _GOES_ON:
        raise _explain(text, start, ValueError())  # Python stops before the character that makes the number invalid
    return value, end


def parse_whole(text: str) -> Any:
    """Return the single value of `text`. Raise JsonError."""
    try:
        value, end = parse_first(text)
    except Incomplete, EOFError:
        raise JsonError("unexpected end of JSON input") from None
    end = _skip_white(text, end)
    if end < len(text):
        raise _unexpected(text, end, "after top-level value")
    return value


def kind_name(value: object) -> str:
    """Return Go's name for the type of a value that does not fit."""
    if isinstance(value, Number):
        return f"number {value}"
    if isinstance(value, str):
        return "string"
    if isinstance(value, bool):
        return "bool"
    return "array" if isinstance(value, list) else "object"


def write_text(text: str) -> str:
    """Return a string as Go's encoding/json writes it, with HTML characters escaped."""
    return encode_string(text)


def _refuse_constant(name: str) -> Any:
    raise ValueError(name)


class _SharedNumbers(dict[str, Number]):
    """Short numbers, each made once: a request may have two million of them."""

    __missing__ = Number


_SHORT: Final = _SharedNumbers({text: Number(text) for text in ("-0", *map(str, range(-99, 1000)))})
_DECODER: Final = json.JSONDecoder(parse_int=_SHORT.__getitem__, parse_float=Number, parse_constant=_refuse_constant)


def _skip_white(text: str, at: int) -> int:
    match = _WHITE_RUN.match(text, at)
    assert match is not None
    return match.end()


def _explain(text: str, start: int, error: ValueError) -> JsonError:
    """Return the error that Go would report first."""
    at = getattr(error, "pos", None)
    if at is None:
        at = text.find(str(error), start)  # see _refuse_constant
    stop = start + SCANNED_CHARACTERS_MAX
    if at <= stop:
        try:
            _Scanner(text[:stop]).scan(start)
            return JsonError(_EARLY_END)
        except JsonError as found:
            if len(text) <= stop or not isinstance(found, Incomplete):
                return found
    is_cut_literal = any(literal.startswith(text[at:]) for literal in ("true", "false", "null"))
    if at >= len(text) - 1 or is_cut_literal or "Unterminated" in str(error):
        return Incomplete(_EARLY_END)
    return _unexpected(text, at, _BEGINNING)


def _unexpected(text: str, at: int, where: str) -> JsonError:
    return JsonError(f"invalid character {_quote(text[at])} {where}")


def _quote(character: str) -> str:
    """Return the first byte of a character as Go prints it."""
    byte = character.encode("utf-8", "replace")[0]
    if byte == 0x27:
        return "'\\''"
    if byte == 0x22:
        return "'\"'"
    shown = {0x07: "\\a", 0x08: "\\b", 0x09: "\\t", 0x0A: "\\n", 0x0B: "\\v", 0x0C: "\\f", 0x0D: "\\r", 0x5C: "\\\\"}
    if byte in shown:
        return f"'{shown[byte]}'"
    if byte < 0x20:
        return f"'\\x{byte:02x}'"
    if 0x7F <= byte < 0xA1 or byte == 0xAD:
        return f"'\\u{byte:04x}'"
    return f"'{chr(byte)}'"


class _Scanner:
    """Scans a text like Go's scanner, without recursion, up to the first error."""

    def __init__(self, text: str) -> None:
        self._text = text

    def scan(self, at: int) -> int:
        """Return the end of the value that starts at `at`. Raise JsonError."""
        open_: list[str] = []
        at = self._begin_value(at, open_)
        while open_:
            at = self._white(at)
            character = self._get(at)
            in_object = open_[-1] == "{"
            if character == ("}" if in_object else "]"):
                open_.pop()
                at += 1
            elif character != ",":
                where = "after object key:value pair" if in_object else "after array element"
                raise _unexpected(self._text, at, where)
            elif in_object:
                at = self._begin_value(self._key(at + 1), open_)
            else:
                at = self._begin_value(at + 1, open_)
        return at

    def _begin_value(self, at: int, open_: list[str]) -> int:
        """Read a value; in nested objects and arrays, down to the first complete one."""
        while True:
            at = self._white(at)
            character = self._get(at)
            if character not in "{[":
                return self._scalar(at)
            inside = self._white(at + 1)
            if self._get(inside) == ("}" if character == "{" else "]"):
                return inside + 1
            open_.append(character)
            at = self._key(inside) if character == "{" else inside

    def _key(self, at: int) -> int:
        at = self._white(at)
        if self._get(at) != '"':
            raise _unexpected(self._text, at, "looking for beginning of object key string")
        at = self._white(self._string(at))
        if self._get(at) != ":":
            raise _unexpected(self._text, at, "after object key")
        return at + 1

    def _scalar(self, at: int) -> int:
        character = self._get(at)
        if character == '"':
            return self._string(at)
        if character == "-" or character in "0123456789":
            return self._number(at)
        for literal in ("true", "false", "null"):
            if character == literal[0]:
                return self._literal(at, literal)
        raise _unexpected(self._text, at, _BEGINNING)

    def _literal(self, at: int, literal: str) -> int:
        for offset, wanted in enumerate(literal[1:], 1):
            if self._get(at + offset) != wanted:
                where = f"in literal {literal} (expecting {_quote(wanted)})"
                raise _unexpected(self._text, at + offset, where)
        return at + len(literal)

    def _string(self, at: int) -> int:
        at += 1
        while True:
            match = _STRING_RUN.match(self._text, at)
            assert match is not None
            at = match.end()
            character = self._get(at)
            if character == '"':
                return at + 1
            if character != "\\":
                raise _unexpected(self._text, at, "in string literal")
            at = self._escape(at + 1)

    def _escape(self, at: int) -> int:
        character = self._get(at)
        if character != "u":
            if character not in '"\\/bfnrt':
                raise _unexpected(self._text, at, "in string escape code")
            return at + 1
        for digit in range(at + 1, at + 5):
            if self._get(digit) not in "0123456789abcdefABCDEF":
                raise _unexpected(self._text, digit, "in \\u hexadecimal character escape")
        return at + 5

    def _number(self, at: int) -> int:
        match = _NUMBER.match(self._text, at)
        if match is None:
            raise self._unexpected_or_end(at + 1, "in numeric literal")
        end = match.end()
        if self._text[end : end + 1] == "." and "." not in match.group() and "e" not in match.group().lower():
            raise self._unexpected_or_end(end + 1, "after decimal point in numeric literal")
        if self._text[end : end + 1] in ("e", "E") and "e" not in match.group().lower():
            sign = self._text[end + 1 : end + 2] in ("+", "-")
            raise self._unexpected_or_end(end + 1 + sign, "in exponent of numeric literal")
        return end

    def _unexpected_or_end(self, at: int, where: str) -> JsonError:
        return _unexpected(self._text, at, where) if at < len(self._text) else Incomplete(_EARLY_END)

    def _white(self, at: int) -> int:
        return _skip_white(self._text, at)

    def _get(self, at: int) -> str:
        if at >= len(self._text):
            raise Incomplete(_EARLY_END)
        return self._text[at]
