"""JSON of the v2 store: encodes its parts, byte for byte as Go's encoder does, and decodes a whole store.

    {"Root": node, "WatcherHub": {"EventHistory": ...}, "CurrentIndex": n, "Stats": {...}, "CurrentVersion": 2}

Every `.snap` up to etcd 3.6 contains this JSON. Go members do not compare it, but stop if they cannot decode it.
They ignore two further fields, which are written only if they are needed: "HadKeys" and "NewerMembers" (see `V2Store`).

Upstream: store.Save and store.Recovery, and Go's encoding/json.
"""

import datetime
import json
import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from etcdkit.base.host.large_stack import run_with_large_stack
from etcdkit.base.invariant import StorageError
from etcdkit.state.v2store.event import EventHistory, NodeView, V2Event
from etcdkit.state.v2store.node import Node
from etcdkit.state.v2store.stats import STATS_JSON_NAMES, StoreStats

CURRENT_VERSION: Final = 2
# Go's zero time: never expires.
_ZERO_TIME: Final = "0001-01-01T00:00:00Z"
_NS_PER_SECOND: Final = 1_000_000_000
_NAMESPACE_LENGTH: Final = len("/1")
_EPOCH: Final = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
_SPECIAL_BYTES: Final = bytes(range(0x20)) + b"<>&"
_SHORT_ESCAPES: Final = {"\n": "\\n", "\r": "\\r", "\t": "\\t"}
_ESCAPES: Final = {
    character: _SHORT_ESCAPES.get(character) or f"\\u{ord(character):04x}"
    for character in "\u2028\u2029" + _SPECIAL_BYTES.decode()
}
# From this length on, a search for each special character is faster than one look at each byte.
_LONG_TEXT: Final = 4096
# A lone surrogate stands for a byte of invalid UTF-8.
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")
_TIME: Final = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)")
# One piece of a long list takes about a millisecond. A node has about so many characters besides its key and value.
LISTING_PIECE_CHARACTERS: Final = 64 * 1024
_FIELDS_CHARACTERS: Final = 64
# Go's decoder allows 10,000 levels of JSON, and a directory takes two.
_DEPTH_MAX: Final = 5_000


class StoreState(NamedTuple):
    """The content of a snapshot of the store."""

    root: Node
    history: EventHistory
    current_index: int
    stats: StoreStats
    has_forgotten_keys: bool  # there were keys, and the history does not show it
    newer_ids: frozenset[int]


def decode_state(data: bytes) -> StoreState:
    """Decode a snapshot of the store. Raise StorageError if it is invalid."""
    try:
        return _decode_state(data)
    except RecursionError:
        pass  # a deep tree
    try:
        return run_with_large_stack(lambda: _decode_state(data))
    except RecursionError:
        raise StorageError("v2 store: the tree in the snapshot is too deep") from None


def _decode_state(data: bytes) -> StoreState:
    try:
        fields = json.loads(data)
        root = _decode_node(fields["Root"], None, 0)
        history = _decode_history(fields["WatcherHub"]["EventHistory"])
        known = fields["Stats"]
        stats = StoreStats(**{field: int(known.get(name, 0)) for field, name in STATS_JSON_NAMES.items()})
        current_index = int(fields["CurrentIndex"])
        newer_ids = frozenset(map(int, fields.get("NewerMembers", ())))
        if not root.is_dir():
            raise ValueError("the root is a file")
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise StorageError(f"v2 store: the snapshot holds none: {error!r}") from error
    return StoreState(root, history, current_index, stats, bool(fields.get("HadKeys")), newer_ids)


def encode_stats(stats: StoreStats) -> str:
    return "{" + ",".join(f'"{name}":{getattr(stats, field)}' for field, name in STATS_JSON_NAMES.items()) + "}"


def decode_text(data: bytes) -> str:
    """Return bytes of a request as text in the store's form: invalid UTF-8 is kept, as lone surrogates."""
    return data.decode("utf-8", "surrogateescape")


def encode_text(text: str) -> bytes:
    """Return the bytes from which `decode_text` made `text`. Go sorts names by these bytes."""
    return text.encode("utf-8", "surrogateescape")


def encode_string(text: str) -> str:
    """Return `text` as a JSON string as Go writes it: HTML characters are escaped, and invalid UTF-8 is replaced."""
    return _escape_specials(f'"{_escape_quotes(text)}"')


def _escape_quotes(text: str) -> str:
    # The backslash comes first, because the other escapes contain one. `in` searches much faster than `replace`.
    if "\\" in text:
        text = text.replace("\\", "\\\\")
    return text.replace('"', '\\"') if '"' in text else text


def _escape_specials(text: str) -> str:
    """Escape all but quotes and backslashes. These occur only inside strings, so `text` may be a whole document."""
    if len(text) < _LONG_TEXT and text.isascii() and len(text.encode().translate(None, _SPECIAL_BYTES)) == len(text):
        return text
    for character, escape in _ESCAPES.items():  # no work in Python for each character: there may be millions
        if character in text:
            text = text.replace(character, escape)
    return text if text.isascii() else _replace_surrogates(text)


def _replace_surrogates(text: str) -> str:
    try:
        text.encode()  # several times as fast as a search
    except UnicodeEncodeError:
        return _SURROGATE.sub(r"\\ufffd", text)
    return text


def encode_time(unix_ns: int) -> str:
    """Return a time as RFC 3339 in UTC; the fraction has no trailing zeros."""
    if not unix_ns:
        return _ZERO_TIME
    seconds, nanoseconds = divmod(unix_ns, _NS_PER_SECOND)
    moment = _EPOCH + datetime.timedelta(0, seconds)
    fraction = f".{nanoseconds:09d}".rstrip("0") if nanoseconds else ""
    return f"{moment.isoformat().removesuffix('+00:00')}{fraction}Z"


def decode_time(text: str) -> int:
    """Return an RFC 3339 time of any zone in unix nanoseconds, Go's zero time as 0. Raise ValueError."""
    match = _TIME.fullmatch(text)
    if match is None:
        raise ValueError(f"not a time: {text!r}")
    zone = "+00:00" if match[3] == "Z" else match[3]
    moment = datetime.datetime.fromisoformat(match[1] + zone)
    if moment.year == 1:
        return 0
    seconds = round((moment - _EPOCH).total_seconds())
    return seconds * _NS_PER_SECOND + int((match[2] or "").ljust(9, "0"))


def encode_answer(event: V2Event, *, are_nodes_shown: bool = True) -> bytes:
    """Return an event as v2 clients get it: one line, keys without their namespace, and no `refresh` field."""
    parts = ['{"action":"', event.action, '"']
    if are_nodes_shown:
        parts.append(',"node":')
        _add_view(parts, event.node, _NAMESPACE_LENGTH)
        if event.prev_node is not None:
            parts.append(',"prevNode":')
            _add_view(parts, event.prev_node, _NAMESPACE_LENGTH)
    parts.append("}")
    return _escape_specials("".join(parts)).encode() + b"\n"


def encode_listing(event: V2Event) -> Iterator[bytes]:
    """Yield `encode_answer` of a get in pieces, so that a large list is never in memory as a whole."""
    parts = ['{"action":"', event.action, '","node":']
    size = 0
    # What is left to encode, the next one last: a node, and whether only its end is left.
    pending = [(event.node, False)]
    while pending:
        view, is_open = pending.pop()
        if is_open:
            parts[-1] = "],"  # instead of the comma after its last node
        else:
            if size >= LISTING_PIECE_CHARACTERS:
                yield _escape_specials("".join(parts)).encode()
                parts, size = [], 0
            size += _FIELDS_CHARACTERS + view.size()
            _open_view(parts, view, _NAMESPACE_LENGTH)
            if view.nodes:
                parts.append('"nodes":[')
                pending.append((view, True))
                pending += [(node, False) for node in view.nodes[::-1]]
                continue
        _close_view(parts, view)
        parts.append("," if pending else "}")
    yield _escape_specials("".join(parts)).encode() + b"\n"


def encode_event(event: V2Event) -> str:
    """Return an event as a snapshot contains it."""
    parts = [f'"action":{encode_string(event.action)}', f'"node":{encode_view(event.node)}']
    if event.prev_node is not None:
        parts.append(f'"prevNode":{encode_view(event.prev_node)}')
    if event.is_refresh:
        parts.append('"refresh":true')
    return "{" + ",".join(parts) + "}"


def encode_view(view: NodeView) -> str:
    parts: list[str] = []
    _add_view(parts, view, 0)
    return _escape_specials("".join(parts))


def _add_view(parts: list[str], view: NodeView, cut: int) -> None:
    """Add a node without empty fields; only an empty value is kept. Keys lose their first `cut` characters."""
    _open_view(parts, view, cut)
    if view.nodes:
        parts.append('"nodes":[')
        for node in view.nodes:
            _add_view(parts, node, cut)
            parts.append(",")
        parts[-1] = "],"
    _close_view(parts, view)


def _open_view(parts: list[str], view: NodeView, cut: int) -> None:
    parts.append("{")
    if len(view.key) > cut:
        _add_string(parts, '"key":"', view.key[cut:])
    if view.value is not None:
        _add_string(parts, '"value":"', view.value)
    if view.is_dir:
        parts.append('"dir":true,')
    if view.expire_ns:
        _add_string(parts, '"expiration":"', encode_time(view.expire_ns))
    if view.ttl:
        _add_number(parts, '"ttl":', view.ttl)


def _close_view(parts: list[str], view: NodeView) -> None:
    if view.modified_index:
        _add_number(parts, '"modifiedIndex":', view.modified_index)
    if view.created_index:
        _add_number(parts, '"createdIndex":', view.created_index)
    if parts[-1] != "{":
        parts[-1] = parts[-1][:-1]  # no comma after the last field
    parts.append("}")


def _add_string(parts: list[str], label: str, text: str) -> None:
    parts.append(label)
    parts.append(_escape_quotes(text))
    parts.append('",')


def _add_number(parts: list[str], label: str, number: int) -> None:
    parts.append(label)
    parts.append(str(number))
    parts.append(",")


def _decode_node(data: dict[str, Any], parent: Node | None, depth: int) -> Node:
    if depth > _DEPTH_MAX:
        raise ValueError("the tree is too deep")
    node = Node(str(data["Path"]), int(data["CreatedIndex"]), value=str(data["Value"]), parent=parent)
    node.modified_index = int(data["ModifiedIndex"])
    node.expire_ns = decode_time(data["ExpireTime"])
    children = data["Children"]
    if children is not None:
        node.children = {name: _decode_node(child, node, depth + 1) for name, child in children.items()}
    return node


def _decode_history(data: dict[str, Any]) -> EventHistory:
    queue = data["Queue"]
    capacity = int(queue["Capacity"])
    if capacity != len(queue["Events"]):
        raise ValueError(f"history has {len(queue['Events'])} places instead of {capacity}")
    history = EventHistory(capacity)
    history.places = [None if event is None else _decode_event(event) for event in queue["Events"]]
    history.size, history.front, history.back = int(queue["Size"]), int(queue["Front"]), int(queue["Back"])
    history.start_index, history.last_index = int(data["StartIndex"]), int(data["LastIndex"])
    if not (0 <= history.front < capacity and 0 <= history.back < capacity and 0 <= history.size <= capacity):
        raise ValueError("history points outside of its places")
    history.size_bytes = sum([event.size() for event in history.events()])
    return history


def _decode_event(data: dict[str, Any]) -> V2Event:
    previous = data.get("prevNode")
    event = V2Event(
        str(data["action"]), _decode_view(data["node"]), None if previous is None else _decode_view(previous)
    )
    event.is_refresh = bool(data.get("refresh"))
    return event


def _decode_view(data: dict[str, Any]) -> NodeView:
    view = NodeView(
        str(data.get("key", "")),
        modified_index=int(data.get("modifiedIndex", 0)),
        created_index=int(data.get("createdIndex", 0)),
        value=data.get("value"),
        is_dir=bool(data.get("dir")),
    )
    view.expire_ns = decode_time(data["expiration"]) if "expiration" in data else 0
    view.ttl = int(data.get("ttl", 0))
    nodes = data.get("nodes")
    view.nodes = None if nodes is None else [_decode_view(node) for node in nodes]
    return view
