"""The keys that a client sees: those that begin with its namespace, shown without it."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import repeat
from operator import attrgetter
from typing import Any, Final

from etcdkit.client.rpc.request import ZERO_BYTE, key_range, prefix_end
from etcdkit.client.values import Event, KeyValue
from etcdkit.pb import kv_pb2

# Text is sent as UTF-8.
type Text = str | bytes

# It takes half the time of a named tuple's own constructor, which is a Python function around it.
_make: Final = tuple.__new__
_read_fields: Final = attrgetter(*KeyValue._fields)
_read_kv: Final = attrgetter("kv")
_DELETE: Final = kv_pb2.Event.DELETE


def to_bytes(text: Text) -> bytes:
    if isinstance(text, str):
        return text.encode()
    if not isinstance(text, bytes | bytearray | memoryview):  # protobuf would take None as an empty value
        raise TypeError(f"a key or a value must be text or bytes, not {type(text).__name__}")
    return bytes(text)


def to_number(number: int, what: str) -> int:
    """Refuse what protobuf would take for 0 or 1: None, and the bool that `delete` returns."""
    if isinstance(number, bool) or not hasattr(number, "__index__"):
        raise TypeError(f"{what} must be an integer, not {type(number).__name__}")
    return number


class Space:
    """Converts keys between the caller and the cluster."""

    __slots__ = ("namespace",)

    def __init__(self, namespace: Text = b"") -> None:
        self.namespace = to_bytes(namespace)

    def key(self, key: Text) -> bytes:
        return self.namespace + to_bytes(key)

    def prefix(self, prefix: Text) -> tuple[bytes, bytes]:
        """Return first key and range end of all keys that begin with `prefix`."""
        return key_range(self.key(prefix), b"", prefix=True, from_key=False)

    def key_or_prefix(self, key: Text | None, prefix: Text | None) -> tuple[bytes, bytes]:
        """Return the range of a call that takes either a key or a prefix. Raise ValueError if it got none, or both."""
        if (key is None) == (prefix is None):
            raise ValueError("give either a key or a prefix")
        return (
            self.prefix(prefix) if key is None and prefix is not None else (self.key(b"" if key is None else key), b"")
        )

    def key_range(
        self, key: Text | None, range_end: Text, prefix: Text | None, from_key: Text | None
    ) -> tuple[bytes, bytes]:
        """Return the range for a key with or without a range end, a prefix, or all keys from one on.

        "From one on" ends with the namespace, as does a range end of one zero byte, etcd's sign for that. Raise
        ValueError if the caller gave none of the three, or more than one.
        """
        if range_end and key is None:
            raise ValueError("a range end needs the key at which the range begins")
        if from_key is not None:
            if key is not None or prefix is not None:
                raise ValueError("give only one of key, prefix and from_key")
            key, range_end = from_key, ZERO_BYTE
        first, end = self.key_or_prefix(key, prefix)
        if range_end:
            end = prefix_end(self.namespace) if to_bytes(range_end) == ZERO_BYTE else self.key(range_end)
        return first or ZERO_BYTE, end  # no key is empty: the smallest one is a zero byte

    def find_between(self, prefix: Text, start: Text | None, end: Text | None) -> tuple[bytes, bytes] | None:
        """Return the range of the keys with `prefix` from `start` on and before `end`; None if there can be none."""
        first, after = self.prefix(prefix)
        if start is not None:
            first = max(first, self.key(start))
        if end is not None:
            bound = self.key(end)
            if bound <= first:
                return None
            after = bound if after == ZERO_BYTE else min(after, bound)
        return (first, after) if after == ZERO_BYTE or first < after else None

    def kv(self, kv: kv_pb2.KeyValue) -> KeyValue:
        return next(self.kvs((kv,)))

    def kvs(self, kvs: Iterable[kv_pb2.KeyValue]) -> Iterator[KeyValue]:
        """Convert them as they are read. `map` makes no call of a Python function for each key."""
        rows: Iterator[tuple[Any, ...]] = map(_read_fields, kvs)
        if namespace := self.namespace:
            rows = (
                (key.removeprefix(namespace), value, created, modified, version, lease)
                for key, value, created, modified, version, lease in rows
            )
        return map(_make, repeat(KeyValue), rows)

    def events(self, events: Sequence[kv_pb2.Event]) -> list[Event]:
        return [
            _make(Event, (kv, event.type == _DELETE, self.kv(event.prev_kv) if event.HasField("prev_kv") else None))
            for event, kv in zip(events, self.kvs(map(_read_kv, events)), strict=True)
        ]
