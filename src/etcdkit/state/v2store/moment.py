"""Encodes the v2 store of one moment as JSON, in steps, while the store continues to change.

    store.begin_save() -> Moment -> step, step, ... True -> data
                                 -> encode_pieces, as often as needed: for a caller that does not keep the JSON

Before the store changes a node, it calls `keep` of each unfinished moment, which saves the node's old state (copy on
write). So the start of a save does not copy the nodes, however many there are.

Every `.snap` up to etcd 3.6 contains this JSON, byte for byte as Go's encoder writes it.

Upstream: store.Save.
"""

import heapq
import io
from collections.abc import Iterator
from typing import Final, NamedTuple

from etcdkit.state.v2store.codec import (
    CURRENT_VERSION,
    StoreState,
    encode_event,
    encode_stats,
    encode_string,
    encode_text,
    encode_time,
)
from etcdkit.state.v2store.event import EventHistory
from etcdkit.state.v2store.node import Node

# The output of one step: about a millisecond of work. A store without keys of v2 clients takes one or two steps.
CHARACTERS_PER_STEP: Final = 32 * 1024
# Names that one step sorts: this takes about as long.
SORTED_PER_STEP: Final = 2_000

_PAUSE: Final = ""  # a piece that ends a step

type Children = list[tuple[str, Node]]
_END: Final[tuple[str, Node | None]] = ("", None)


class _Kept(NamedTuple):
    """The fields of a node that can change, with their old values."""

    modified_index: int
    expire_ns: int
    value: str
    children: Children | None


class Moment:
    """See the top of the file. `data` is complete when `step` has returned True."""

    def __init__(self, state: StoreState) -> None:
        """The history and the statistics of `state` must be copies."""
        self._state = state
        self._kept: dict[Node, _Kept] = {}
        self._output = io.BytesIO()  # a list of pieces would need as much memory again to join them
        self._encoding = self._encode()

    def keep(self, node: Node) -> None:
        """Save the state of `node`, which the store is about to change."""
        # Later nodes are not encoded, and a slow download must not keep them. A failed request may have left
        # directories with the next index.
        if node.created_index <= self._state.current_index + 1 and node not in self._kept:
            self._kept[node] = _look(node)

    def step(self) -> bool:
        """Encode for about a millisecond; return whether the JSON is complete."""
        piece, is_done = _take_step(self._encoding)
        self._output.write(piece)
        return is_done

    def data(self) -> bytes:
        return self._output.getvalue()

    def encode_pieces(self) -> Iterator[bytes]:
        """Yield the JSON from its start, the output of one step at a time. A piece may be empty."""
        encoding, is_done = self._encode(), False
        while not is_done:
            piece, is_done = _take_step(encoding)
            yield piece

    def _encode(self) -> Iterator[str]:
        state = self._state
        yield '{"Root":'
        yield from self._encode_tree(state.root)
        yield ',"WatcherHub":{"EventHistory":'
        yield from _encode_history(state.history)
        yield f'}},"CurrentIndex":{state.current_index},"Stats":{encode_stats(state.stats)},'
        if state.has_forgotten_keys:
            yield '"HadKeys":true,'
        if state.newer_ids:
            yield f'"NewerMembers":{sorted(state.newer_ids)},'
        yield f'"CurrentVersion":{CURRENT_VERSION}}}'

    def _encode_tree(self, root: Node) -> Iterator[str]:
        """Encode `root` and all nodes below it. Without recursion, because a tree may be deeper than Python's stack."""
        open_directories: list[Iterator[tuple[str, Node]]] = []  # their children that are not encoded yet
        directory: Node | None = root
        separator = ""
        while directory is not None or open_directories:
            if directory is not None:
                kept = self._kept.get(directory) or _look(directory)
                yield _encode_fields(directory, kept) + "{"
                assert kept.children is not None
                runs: list[Children] = []
                for start in range(0, len(kept.children), SORTED_PER_STEP):
                    if start:
                        yield _PAUSE
                    runs.append(sorted(kept.children[start : start + SORTED_PER_STEP], key=_go_order))
                open_directories.append(iter(heapq.merge(*runs, key=_go_order)))
                directory, separator = None, ""
            name, child = next(open_directories[-1], _END)
            if child is None:
                open_directories.pop()
                yield "}}"
            elif child.children is None:
                fields = _encode_fields(child, self._kept.get(child) or child)
                yield f"{separator}{encode_string(name)}:{fields}null}}"
            else:
                yield f"{separator}{encode_string(name)}:"
                directory = child
            separator = ","


def _take_step(encoding: Iterator[str]) -> tuple[bytes, bool]:
    """Return the output of one step, and whether it was the last."""
    pieces: list[str] = []
    size = 0
    for piece in encoding:
        pieces.append(piece)
        size += len(piece)
        if size >= CHARACTERS_PER_STEP or piece is _PAUSE:
            return "".join(pieces).encode(), False
    return "".join(pieces).encode(), True


def _go_order(child: tuple[str, Node]) -> bytes:
    return encode_text(child[0])


def _look(node: Node) -> _Kept:
    children = None if node.children is None else list(node.children.items())
    return _Kept(node.modified_index, node.expire_ns, node.value, children)


def _encode_fields(node: Node, then: _Kept | Node) -> str:
    """Return the JSON of a node up to its children; `then` has its values at the moment of the save."""
    return (
        f'{{"Path":{encode_string(node.path)},"CreatedIndex":{node.created_index},'
        f'"ModifiedIndex":{then.modified_index},"ExpireTime":"{encode_time(then.expire_ns)}",'
        f'"Value":{encode_string(then.value)},"Children":'
    )


def _encode_history(history: EventHistory) -> Iterator[str]:
    yield '{"Queue":{"Events":'
    separator = "["
    for event in history.places:
        yield separator + ("null" if event is None else encode_event(event))
        separator = ","
    yield (
        f'],"Size":{history.size},"Front":{history.front},"Back":{history.back},'
        f'"Capacity":{len(history.places)}}},"StartIndex":{history.start_index},"LastIndex":{history.last_index}}}'
    )
