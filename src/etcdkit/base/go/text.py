"""Go's text formats, which users read and scripts parse: %q, strconv, white space, JSON strings, sizes.

Durations are in `duration`, and the syntax of Go's `flag` package is in `flags`.

A Go string is any bytes. Here it is a str: UTF-8, with surrogate escapes for the other bytes. The locale never decides.
"""

import sys
from functools import lru_cache
from typing import Final

INT64_MAX: Final = (1 << 63) - 1
UINT64_MAX: Final = (1 << 64) - 1

# What strconv.ParseBool accepts.
TRUE_TEXTS: Final = frozenset(("1", "t", "T", "TRUE", "true", "True"))
FALSE_TEXTS: Final = frozenset(("0", "f", "F", "FALSE", "false", "False"))

# unicode.IsSpace, which strings.TrimSpace and fmt's scanners use. Python adds the separators U+001C to U+001F.
SPACES: Final = (
    "\t\n\v\f\r \x85\xa0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
    "\u2028\u2029\u202f\u205f\u3000"
)
# The class of white space in Go's regular expressions. Even with re.ASCII, Python adds the vertical tab.
REGEXP_SPACES: Final = "\t\n\f\r "

_ESCAPES: Final = {
    0x07: "\\a",
    0x08: "\\b",
    0x09: "\\t",
    0x0A: "\\n",
    0x0B: "\\v",
    0x0C: "\\f",
    0x0D: "\\r",
    0x22: '\\"',
    0x5C: "\\\\",
}
_UNESCAPES: Final = {text[1]: chr(code) for code, text in _ESCAPES.items()}
_DIGITS_OF_ESCAPE: Final = {"x": 2, "u": 4, "U": 8}
# So many are remembered: all single bytes, and a few alphabets.
_QUOTED_CHARACTERS_MAX: Final = 4096


class GoError(ValueError):
    """A text that Go's parser refuses; the message is Go's."""


def to_bytes(text: str) -> bytes:
    """Return the bytes of an argument, of a text from `to_text` or `to_system_text`, or of output."""
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:  # half of a surrogate pair, which Windows allows in arguments
        return text.encode("utf-8", "surrogatepass")


def to_text(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


def to_system_text(data: bytes) -> str:
    """Return a text that can also be a file name, or an argument or a variable of a child process.

    Python encodes those by the locale. If that is not UTF-8, only ASCII and surrogate escapes keep their bytes.
    """
    return data.decode("utf-8" if sys.getfilesystemencoding() == "utf-8" else "ascii", "surrogateescape")


def join_escapes(text: str) -> str:
    """Return the characters of a text from `to_system_text`, for JSON, protobuf or a person."""
    try:
        return to_text(text.encode("utf-8", "surrogateescape"))
    except UnicodeEncodeError:  # half of a surrogate pair: the text is from elsewhere
        return text


def quote(data: bytes, *, hex_delete: bool = False) -> str:
    """Return a string in Go's %q format. The byte 0x7F is \\u007f as in etcd 3.5.1, or \\x7f as from Go 1.19 on."""
    text = data.decode("utf-8", "surrogateescape").replace("\\", "\\\\").replace('"', '\\"')
    if hex_delete:
        text = text.replace("\x7f", "\\x7f")
    if not text.isprintable():
        text = "".join(map(_quote_character, text))
    return f'"{text}"'


def quote_text(text: str) -> str:
    """Return a text from the command line in Go's %q format."""
    return quote(text.encode("utf-8", "surrogateescape"))


@lru_cache(_QUOTED_CHARACTERS_MAX)
def _quote_character(character: str) -> str:
    if character.isprintable():
        return character
    code = ord(character)
    if code in _ESCAPES:
        return _ESCAPES[code]
    if 0xDC80 <= code <= 0xDCFF:
        return f"\\x{code - 0xDC00:02x}"
    if code < 0x20:
        return f"\\x{code:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def hex_bytes(data: bytes) -> bytes:
    """Return every byte as \\xNN."""
    return b"\\x" + data.hex(" ").encode().replace(b" ", b"\\x") if data else b""


def unquote(text: str) -> bytes:
    """Return the value of a Go string literal ("..." or `...`). Raise GoError("invalid syntax") if it is not valid."""
    if len(text) < 2 or text[0] != text[-1] or text[0] not in '"`':
        raise GoError("invalid syntax")
    body = text[1:-1]
    if text[0] == "`":
        return body.replace("\r", "").encode("utf-8", "surrogateescape")
    if '"' in body.replace("\\\\", "").replace('\\"', "") or "\n" in body:
        raise GoError("invalid syntax")
    out = bytearray()
    at = 0
    while at < len(body):
        if body[at] != "\\":
            out += body[at].encode("utf-8", "surrogateescape")
            at += 1
            continue
        at = _unescape(body, at + 1, out)
    return bytes(out)


def _unescape(body: str, at: int, out: bytearray) -> int:
    """Append the character after a backslash; return the position after it."""
    kind = body[at : at + 1]
    if kind in _UNESCAPES and kind:
        out += _UNESCAPES[kind].encode()
        return at + 1
    if kind in _DIGITS_OF_ESCAPE and kind:
        digits = body[at + 1 : at + 1 + _DIGITS_OF_ESCAPE[kind]]
        code = _digits(digits, 16, _DIGITS_OF_ESCAPE[kind])
        if kind == "x":
            out.append(code)
        elif code > 0x10FFFF or 0xD800 <= code < 0xE000:
            raise GoError("invalid syntax")
        else:
            out += chr(code).encode()
        return at + 1 + len(digits)
    code = _digits(body[at : at + 3], 8, 3)
    if code > 255:
        raise GoError("invalid syntax")
    out.append(code)
    return at + 3


def _digits(text: str, base: int, length: int) -> int:
    allowed = "0123456789abcdefABCDEF" if base == 16 else "01234567"
    if len(text) != length or any(digit not in allowed for digit in text):
        raise GoError("invalid syntax")
    return int(text, base)


def parse_int(text: str, base: int = 10) -> int:
    """Return strconv.ParseInt(text, base, 64); base 0 accepts prefixes and underscores."""
    return _parse(text, base, "ParseInt", signed=True)


def parse_uint(text: str, base: int = 10, *, bits: int = 64) -> int:
    """Return strconv.ParseUint(text, base, bits)."""
    return _parse(text, base, "ParseUint", signed=False, largest=(1 << bits) - 1)


def _parse(text: str, base: int, function: str, *, signed: bool, largest: int = INT64_MAX) -> int:
    number = read_integer(text, base, signed=signed)
    if number is None:
        raise GoError(f"strconv.{function}: parsing {quote_text(text)}: invalid syntax")
    if not -INT64_MAX - 1 <= number <= largest:
        raise GoError(f"strconv.{function}: parsing {quote_text(text)}: value out of range")
    return number


def read_integer(text: str, base: int, *, signed: bool) -> int | None:
    """Return the integer as strconv reads it, without a check of its range; None if the syntax is invalid."""
    digits = text[1:] if signed and text[:1] in ("+", "-") else text
    # int() accepts more than Go: spaces, digits of other scripts, underscores in every base.
    if not digits.isascii() or not digits.replace("_", "").isalnum():
        return None
    if base != 0 and "_" in digits:
        return None
    if base == 0 and len(digits) > 1 and digits[0] == "0" and digits[1] in "01234567_":
        digits = "0o" + digits[1:]
    if base == 16 and digits[:2] in ("0x", "0X"):
        return None
    try:
        number = int(digits, base)
    except ValueError:
        return None
    return -number if text[0] == "-" else number


def parse_bool(text: str) -> bool:
    """Return strconv.ParseBool(text)."""
    if text in TRUE_TEXTS:
        return True
    if text in FALSE_TEXTS:
        return False
    raise GoError(f"strconv.ParseBool: parsing {quote_text(text)}: invalid syntax")


def json_string(text: str) -> str:
    """Return a string as Go's encoding/json writes it: HTML characters escaped, invalid UTF-8 replaced."""
    text = text.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
    return '"' + "".join(map(_json_character, text)) + '"'


def _json_character(character: str) -> str:
    if character in '"\\':
        return "\\" + character
    if character in "\n\r\t":
        return {"\n": "\\n", "\r": "\\r", "\t": "\\t"}[character]
    if character < " " or character in "<>&\u2028\u2029":
        return f"\\u{ord(character):04x}"
    return character


def human_bytes(size: int) -> str:
    """Return a size in the format of go-humanize: 20 kB, 1.5 MB."""
    if size < 10:
        return f"{size} B"
    units = ("B", "kB", "MB", "GB", "TB", "PB", "EB")
    power = (len(str(size)) - 1) // 3
    # Round half a tenth up, with integers, because floating-point results could differ.
    tenths = (size * 20 // 1000**power + 1) // 2
    whole, rest = divmod(tenths, 10)
    if tenths < 100:
        return f"{whole}.{rest} {units[power]}"
    # Halves are rounded to the even neighbour, like %.0f.
    return f"{whole + (rest > 5 or (rest == 5 and whole % 2 == 1))} {units[power]}"
