"""The fields of a request of the page. Keys and values are base64, ids hexadecimal, because JSON has no other way.

fields = Fields({"key": "L2E=", "limit": 10})
fields.data("key")      b"/a"
fields.number("limit")  10
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from etcdkit.base.errors import INVALID_ARGUMENT, EtcdError

INT64_MAX: Final = (1 << 63) - 1
UINT64_MAX: Final = (1 << 64) - 1


def parse_fields(body: bytes) -> Fields:
    """Return the fields of a JSON object. Raise EtcdError."""
    try:
        found = json.loads(body or b"{}")
    except ValueError, RecursionError:
        found = None
    if not isinstance(found, dict):
        raise EtcdError("the request is not a JSON object", INVALID_ARGUMENT)
    return Fields(found)


def encode(data: bytes) -> str:
    """Return a key or a value as the page gets it."""
    return b64encode(data).decode()


class Fields:
    """The fields of one request. Each method raises EtcdError if the field has another type."""

    def __init__(self, fields: Mapping[str, object]) -> None:
        self._fields = fields

    def data(self, name: str) -> bytes:
        """Return bytes that are sent as base64; empty if the field is missing."""
        text = self._fields.get(name, "")
        if isinstance(text, str):
            try:
                return b64decode(text, validate=True)
            except ValueError:
                pass
        raise _wrong(name, "base64")

    def text(self, name: str) -> str:
        text = self._fields.get(name, "")
        if not isinstance(text, str) or not text.isascii() and _has_surrogates(text):
            raise _wrong(name, "a text")
        return text

    def number(self, name: str, default: int = 0, *, most: int = INT64_MAX) -> int:
        """Return a number from 0 to `most`."""
        number = self._fields.get(name, default)
        if not isinstance(number, int) or isinstance(number, bool) or not 0 <= number <= INT64_MAX:
            raise _wrong(name, "a number")
        return min(number, most)

    def id(self, name: str) -> int:
        """Return the id of a member; 0 if the field is missing."""
        return self._hexadecimal(name, range(UINT64_MAX + 1))

    def lease(self, name: str) -> int:
        """Return the id of a lease, which a client may have chosen below 0."""
        return self._hexadecimal(name, range(-INT64_MAX - 1, INT64_MAX + 1))

    def _hexadecimal(self, name: str, valid: range) -> int:
        with suppress(ValueError):
            if (number := int(self.text(name) or "0", 16)) in valid:
                return number
        raise _wrong(name, "an id")

    def flag(self, name: str) -> bool:
        flag = self._fields.get(name, False)
        if not isinstance(flag, bool):
            raise _wrong(name, "true or false")
        return flag

    def items(self, name: str, *, most: int) -> Sequence[Fields]:
        """Return a list of objects."""
        items = self._fields.get(name, [])
        if not isinstance(items, list) or len(items) > most or not all(isinstance(item, dict) for item in items):
            raise _wrong(name, f"a list of at most {most} objects")
        return [Fields(item) for item in items]


def _has_surrogates(text: str) -> bool:
    """Return whether JSON's escapes have made half a character, which no message can contain."""
    return any("\ud800" <= character <= "\udfff" for character in text)


def _wrong(name: str, wanted: str) -> EtcdError:
    return EtcdError(f"the field {name} must be {wanted}", INVALID_ARGUMENT)
