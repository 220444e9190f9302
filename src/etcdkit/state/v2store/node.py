"""A node of the v2 tree: a file with a value, or a directory with children.

Rules
  * `path` is absolute and clean; a child's path is its parent's path plus its name.
  * `children` is a dict for a directory and None for a file.
  * `expire_ns` is in unix nanoseconds, and 0 if the node does not expire.
  * Names that begin with an underscore are hidden: listings of a directory leave them out.

Text is str. Invalid UTF-8 is kept as lone surrogates (`surrogateescape`). Go members keep these bytes, too: only the
JSON of a snapshot replaces them.

Upstream: server/etcdserver/api/v2store/node.go.
"""

from operator import attrgetter
from typing import Final

from etcdkit.state.v2store.event import NodeView

_NS_PER_SECOND: Final = 1_000_000_000
# Memory for a Node, its entry in the directory, and the overhead of its strings; measured.
NODE_BYTES: Final = 300
# A recursive view shows directories below this without their nodes, because it is made by recursion. Our API refuses
# such paths; members in Go accept them.
SHOWN_DEPTH_MAX: Final = 200
_read_path: Final = attrgetter("path")


class Node:
    """One file or directory."""

    __slots__ = ("path", "created_index", "modified_index", "expire_ns", "value", "children", "parent")

    def __init__(
        self,
        path: str,
        index: int,
        *,
        value: str = "",
        children: dict[str, Node] | None = None,
        expire_ns: int = 0,
        parent: Node | None = None,
    ) -> None:
        self.path = path
        self.created_index = index
        self.modified_index = index
        self.expire_ns = expire_ns
        self.value = value
        self.children = children
        self.parent = parent  # None for the root and for removed nodes

    def __repr__(self) -> str:
        return f"Node({self.path}, {'dir' if self.is_dir() else self.value!r})"

    def name(self) -> str:
        return self.path.rpartition("/")[2]

    def is_dir(self) -> bool:
        return self.children is not None

    def size(self) -> int:
        """Return about how many bytes of memory the node needs, without its children."""
        return NODE_BYTES + 2 * len(self.path) + len(self.value)

    def walk(self) -> list[Node]:
        """Return the node and all nodes below it; a directory comes before its children."""
        found = [self]
        for node in found:
            if node.children:
                found += node.children.values()
        return found

    def detach(self) -> list[Node]:
        """Remove the node from the tree; return it and all nodes below it."""
        if self.parent is not None:
            assert self.parent.children is not None
            del self.parent.children[self.name()]
        removed = self.walk()
        for node in removed:
            node.parent = None
        return removed

    def view(self, *, is_recursive: bool, now_ns: int) -> NodeView:
        """Return what a client sees of the node; a directory shows its children only if `is_recursive`."""
        view = NodeView(self.path, modified_index=self.modified_index, created_index=self.created_index)
        if self.children is None:
            view.value = self.value
        else:
            view.is_dir = True
            if is_recursive and self.path.count("/") < SHOWN_DEPTH_MAX:
                view.nodes = self._view_children(is_recursive=True, now_ns=now_ns)
        self.show_expiration(view, now_ns)
        return view

    def view_listed(self, *, is_recursive: bool, now_ns: int) -> NodeView:
        """Return the node as a get shows it: a directory with its children, and with theirs only if `is_recursive`."""
        view = self.view(is_recursive=False, now_ns=now_ns)
        if self.children is not None:
            view.nodes = self._view_children(is_recursive=is_recursive, now_ns=now_ns)
        return view

    def show_expiration(self, view: NodeView, now_ns: int) -> None:
        """Set the expiration time in `view`, and the time to live in seconds, rounded up."""
        if not self.expire_ns:
            return
        view.expire_ns = self.expire_ns
        left_ns = self.expire_ns - now_ns
        # Also rounded up if the time has passed, because Go's division truncates towards zero.
        view.ttl = -(-left_ns // _NS_PER_SECOND)

    def _view_children(self, *, is_recursive: bool, now_ns: int) -> list[NodeView]:
        """Return the children that are not hidden, sorted by name. etcd sorts them only on demand."""
        assert self.children is not None
        # The view needs the paths anyway. Names are further objects, which are seldom in the processor's cache.
        hidden = self.path.removesuffix("/") + "/_"
        return [
            child.view(is_recursive=is_recursive, now_ns=now_ns)
            for child in sorted(self.children.values(), key=_read_path)
            if not child.path.startswith(hidden)
        ]
