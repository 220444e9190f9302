"""The v2 store: a tree of files and directories with one index, which every change increases by one.

    /0  members, removed_members, version      /1  keys of v2 clients      /2  users and roles of the v2 API

The nodes /, /0 and /1 themselves are read-only.

A member of 3.5 keeps its membership here as well as in the backend. Every `.snap` contains this store as JSON, and a Go
follower stops if it is missing. So the store is deterministic: the same entries give the same JSON, except for the
statistics and the `ttl` of events.

A failed request raises V2Error. It leaves tree and index unchanged, except for parent directories that it created.
The caller sets the time, `now_ns`; only the `ttl` of events depends on it.

This file reads and changes the tree; the JSON is in `codec`, the requests of the log are in `requests`.

Upstream: server/etcdserver/api/v2store/store.go.
"""

import heapq
import posixpath
import weakref
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Final

from etcdkit.state.v2store.codec import StoreState, decode_state
from etcdkit.state.v2store.errors import (
    DIR_NOT_EMPTY,
    KEY_NOT_FOUND,
    MESSAGES,
    NODE_EXIST,
    NOT_DIR,
    NOT_FILE,
    RAFT_INTERNAL,
    ROOT_READ_ONLY,
    TEST_FAILED,
    V2Error,
)
from etcdkit.state.v2store.event import (
    COMPARE_AND_DELETE,
    COMPARE_AND_SWAP,
    CREATE,
    DELETE,
    EXPIRE,
    GET,
    SET,
    UPDATE,
    EventHistory,
    NodeView,
    V2Event,
)
from etcdkit.state.v2store.moment import Moment
from etcdkit.state.v2store.node import Node
from etcdkit.state.v2store.stats import StoreStats
from etcdkit.state.v2store.watchers import V2Watcher, WatcherHub, find_event

CLUSTER_NAMESPACE: Final = "/0"
KEYS_NAMESPACE: Final = "/1"
_KEYS_PREFIX: Final = "/1/"
# Few, because a path may have 64 KiB, the limit of a request's head.
PATHS_REMEMBERED_MAX: Final = 256

# 2000-01-01, before v2 existed. An earlier time is a zero time that was encoded as JSON: the node never expires.
_EXPIRE_NS_MIN: Final = 946_684_800 * 1_000_000_000
_ONLY_ALONE: Final = (
    "only a cluster of one member can change a directory's TTL, because a member of upstream 3.5 would skip the change "
    "and then have other data; put the TTL on a key instead"
)


class V2Store:
    """The tree, its index, and its last events."""

    def __init__(self, namespaces: tuple[str, ...] = (CLUSTER_NAMESPACE, KEYS_NAMESPACE)) -> None:
        self.current_index = 0
        self.now_ns = 0
        self.stats = StoreStats()
        self.recursive_gets = 0  # included in stats.gets_success
        self.history = EventHistory()
        self.watchers = WatcherHub()
        self.has_had_keys = False  # a v2 client has written a key since the cluster last had no v2 API
        self.has_updated_directory = False  # the log has an entry that upstream 3.5 would refuse; see `requests`
        self.newer_ids: frozenset[int] = frozenset()  # members that last started as 3.6 or later, in a cluster of 3.5
        self.size_bytes = 0  # of all nodes except the namespaces; see Node.size
        self.root = Node("/", 0, children={})
        assert self.root.children is not None
        for path in namespaces:
            self.root.children[path[1:]] = Node(path, 0, children={}, parent=self.root)
        self._read_only = frozenset((*namespaces, "/"))
        # Heap of (time, path, order, node). An entry is stale if the node was removed, or expires at another time now.
        # Nodes with the same time expire in the order of their paths: a snapshot does not contain any other order.
        self._expiring: list[tuple[int, str, int, Node]] = []
        self._expiring_count = 0
        self._moments: list[weakref.ref[Moment]] = []  # saves in progress

    def get(self, path: str, *, recursive: bool = False) -> V2Event:
        """Return the node at `path`, a directory with its children, which are always sorted."""
        path = clean_path(path)
        try:
            node = self._find(path)
        except V2Error:
            self.stats.gets_fail += 1
            raise
        self.stats.gets_success += 1
        self.recursive_gets += recursive
        view = node.view_listed(is_recursive=recursive, now_ns=self.now_ns)
        return V2Event(GET, view, etcd_index=self.current_index)

    def set(
        self, path: str, value: str = "", *, is_dir: bool = False, expire_ns: int = 0, is_refresh: bool = False
    ) -> V2Event:
        """Create a file or an empty directory at `path`; replace an existing file."""
        path = clean_path(path)
        try:
            previous = self._find_or_none(path)
            if is_refresh:
                if previous is None:
                    previous = self._find(path)
                value = previous.value
            before = None if previous is None else previous.view_listed(is_recursive=False, now_ns=self.now_ns)
            event = self._insert(path, is_dir, value, expire_ns, action=SET, may_replace=True)
        except V2Error:
            self.stats.sets_fail += 1
            raise
        self.stats.sets_success += 1
        event.prev_node = before
        return self._notify(event, is_refresh)

    def create(
        self, path: str, value: str = "", *, is_dir: bool = False, is_unique: bool = False, expire_ns: int = 0
    ) -> V2Event:
        """Create a file or directory at `path`, or, if `is_unique`, below it with a unique name."""
        if is_unique:
            path = f"{path}/{self.current_index + 1:020d}"
        try:
            event = self._insert(clean_path(path), is_dir, value, expire_ns, action=CREATE, may_replace=False)
        except V2Error:
            self.stats.create_fail += 1
            raise
        self.stats.create_success += 1
        return self._notify(event)

    def update(
        self, path: str, value: str, *, expire_ns: int = 0, is_refresh: bool = False, may_be_dir: bool = True
    ) -> V2Event:
        """Change the value and the time to live of a file, or the time to live of a directory.

        Without `may_be_dir`, a directory is refused, as in members of 3.5.
        """
        path = clean_path(path)
        # As in etcd, a refused change of a read-only node or of a directory counts as a success.
        self.stats.update_success += 1
        self._check_writable(path)
        try:
            node = self._find(path)
        except V2Error:
            self.stats.update_success -= 1
            self.stats.update_fail += 1
            raise
        if node.is_dir() and value:
            raise V2Error(NOT_FILE, path, self.current_index)
        if node.is_dir() and not may_be_dir:
            raise V2Error(RAFT_INTERNAL, f"nodePath {path} : {MESSAGES[NOT_FILE]} ({_ONLY_ALONE})", 0)
        event = self._begin(UPDATE, node)
        if node.is_dir():
            event.node.is_dir = True
        else:
            self._write(node, event, node.value if is_refresh else value)
        self._set_expiration(node, expire_ns)
        node.show_expiration(event.node, self.now_ns)
        return self._notify(event, is_refresh)

    def delete(self, path: str, *, is_dir: bool = False, recursive: bool = False) -> V2Event:
        """Remove a file; a directory only if `is_dir`, one that is not empty only if `recursive`."""
        path = clean_path(path)
        if path in self._read_only:
            self.stats.delete_success += 1  # as in etcd, although it fails
        self._check_writable(path)
        try:
            node = self._find(path)
            if node.is_dir() and not (is_dir or recursive):
                raise V2Error(NOT_FILE, path, self.current_index)
            if node.children and not recursive:
                raise V2Error(DIR_NOT_EMPTY, path, self.current_index)
        except V2Error:
            self.stats.delete_fail += 1
            raise
        self.stats.delete_success += 1
        return self._remove(DELETE, node)

    def compare_and_swap(
        self,
        path: str,
        *,
        prev_value: str,
        prev_index: int,
        value: str,
        expire_ns: int = 0,
        is_refresh: bool = False,
    ) -> V2Event:
        """Change the value of a file if it is as expected. An empty `prev_value` and a zero `prev_index` match all."""
        path = clean_path(path)
        if path in self._read_only:
            self.stats.compare_and_swap_success += 1  # as in etcd, although it fails
        self._check_writable(path)
        try:
            node = self._find_compared(path, prev_value=prev_value, prev_index=prev_index)
        except V2Error:
            self.stats.compare_and_swap_fail += 1
            raise
        event = self._begin(COMPARE_AND_SWAP, node)
        self._write(node, event, node.value if is_refresh else value)
        self._set_expiration(node, expire_ns)
        node.show_expiration(event.node, self.now_ns)
        self.stats.compare_and_swap_success += 1
        return self._notify(event, is_refresh)

    def compare_and_delete(self, path: str, *, prev_value: str, prev_index: int) -> V2Event:
        """Remove a file if it is as expected."""
        path = clean_path(path)
        try:
            node = self._find_compared(path, prev_value=prev_value, prev_index=prev_index)
        except V2Error as error:
            if error.code in (NOT_FILE, TEST_FAILED):
                # As in etcd, a directory or a failed comparison counts as a success.
                self.stats.compare_and_delete_success += 1
            else:
                self.stats.compare_and_delete_fail += 1
            raise
        self.stats.compare_and_delete_success += 1
        return self._remove(COMPARE_AND_DELETE, node)

    def watch(self, path: str, *, is_recursive: bool, is_stream: bool, since_index: int = 0) -> V2Watcher:
        """Start a watcher for the next event of `path`, or for the first one from `since_index` on.

        If that event has happened already, the watcher ends with it, even a stream. (etcd leaves such a stream open,
        but never sends further events.) Raise V2Error if the history does not go back to `since_index`.
        """
        self.watchers.asked_total += 1
        path = clean_path(path)
        since_index = since_index or self.current_index + 1
        watcher = V2Watcher(
            path,
            is_recursive=is_recursive,
            is_stream=is_stream,
            since_index=since_index,
            start_index=self.current_index,
        )
        try:
            event = find_event(self.history, path, since_index, is_recursive=is_recursive)
        except V2Error as error:
            raise V2Error(error.code, error.cause, self.current_index) from None
        if event is None:
            self.watchers.add(watcher)
        else:
            watcher.add(event)
            watcher.is_over = True
        return watcher

    def has_ttl_keys(self) -> bool:
        """Return whether any node has an expiration time: then the leader proposes SYNC entries."""
        self._drop_stale_expiring()
        return bool(self._expiring)

    def delete_expired_keys(self, cutoff_ns: int) -> list[V2Event]:
        """Remove nodes that expire at or before `cutoff_ns`, a SYNC entry's time. Each removal has its own index."""
        events: list[V2Event] = []
        while self.has_ttl_keys() and self._expiring[0][0] <= cutoff_ns:
            node = heapq.heappop(self._expiring)[-1]
            self.stats.expire_count += 1
            events.append(self._remove(EXPIRE, node))
        return events

    def find_value(self, path: str) -> str | None:
        """Return the value of the file at `path`, or None. Not counted in the statistics."""
        node = self._find_or_none(clean_path(path))
        return None if node is None or node.is_dir() else node.value

    def measure_listing(self, path: str, *, recursive: bool) -> int:
        """Return the size of the nodes that `get` shows below a directory, hidden ones too. Raise V2Error."""
        node = self._find_or_none(clean_path(path))
        if node is None or not node.children:
            return 0
        return sum([each.size() for each in (node.walk() if recursive else list(node.children.values()))])

    def list_children(self, path: str) -> list[str]:
        """Return the paths of all children of a directory, also hidden ones; an empty list if it does not exist."""
        node = self._find_or_none(clean_path(path))
        return [] if node is None or not node.children else [node.children[name].path for name in sorted(node.children)]

    def dump(self) -> bytes:
        """Return the whole store as the JSON that a `.snap` contains."""
        moment = self.begin_save()
        while not moment.step():
            continue
        return moment.data()

    def save(self) -> bytes | Moment:
        """Return the same JSON if it takes only about a millisecond, else a Moment that encodes it in steps."""
        moment = self.begin_save()
        return moment.data() if moment.step() else moment

    def begin_save(self, *, has_history: bool = True) -> Moment:
        """Return a Moment that encodes the current state in steps."""
        history = self.history.copy() if has_history else EventHistory()
        is_forgotten = self.has_had_keys and not (has_history and self._shows_keys())
        stats = replace(self.stats)
        moment = Moment(StoreState(self.root, history, self.current_index, stats, is_forgotten, self.newer_ids))
        self._moments.append(weakref.ref(moment, self._moments.remove))
        return moment

    def recovery(self, data: bytes) -> None:
        """Replace the state by `data`, the JSON of any member. Raise StorageError, unchanged, if it is invalid."""
        state = decode_state(data)
        self.root = state.root
        self.history = state.history
        self.current_index = state.current_index
        self.stats = state.stats
        self.has_had_keys = state.has_forgotten_keys or self._shows_keys()
        self.newer_ids = state.newer_ids
        self.watchers.end_all()
        self._expiring = []
        self.size_bytes = 0
        for node in state.root.walk():
            self._watch_expiration(node)
            self.size_bytes += node.size() if node.path not in self._read_only else 0

    def skip_indexes(self, count: int) -> None:
        """Raise the index at a restore, if clients may know later ones. A wait for a skipped index then fails."""
        if self.has_had_keys:
            self.current_index += count
            self.history = EventHistory()

    def check_invariants(self) -> None:
        for node in self.root.walk():
            assert node is self.root or (node.parent is not None and node.parent.children is not None)
            assert node.parent is None or node.parent.children[node.name()] is node  # type: ignore[index]
            assert node.created_index <= node.modified_index <= self.current_index, node
        assert self.history.last_index <= self.current_index
        assert self.size_bytes == sum(node.size() for node in self.root.walk() if node.path not in self._read_only)

    def _shows_keys(self) -> bool:
        """Return whether the tree or the history has a key of a v2 client."""
        keys = self._find_or_none(KEYS_NAMESPACE)
        if keys is not None and keys.children:
            return True
        return any(event is not None and event.node.key.startswith(_KEYS_PREFIX) for event in self.history.places)

    def _find(self, path: str) -> Node:
        """Return the node at a clean path. Raise V2Error with the first part that is missing or not a directory."""
        node, missing = self._find_nearest(path)
        if missing:
            raise V2Error(KEY_NOT_FOUND, posixpath.join(node.path, missing), self.current_index)
        return node

    def _find_or_none(self, path: str) -> Node | None:
        node, missing = self._find_nearest(path)
        return None if missing else node

    def _find_nearest(self, path: str) -> tuple[Node, str]:
        """Return the last node of a clean path that exists, and the name that it lacks, if any. Raise V2Error."""
        node = self.root
        for name in _split_path(path):
            if node.children is None:
                raise V2Error(NOT_DIR, node.path, self.current_index)
            child = node.children.get(name)
            if child is None:
                return node, name
            node = child
        return node, ""

    def _find_compared(self, path: str, *, prev_value: str, prev_index: int) -> Node:
        node = self._find(path)
        if node.is_dir():
            raise V2Error(NOT_FILE, path, self.current_index)
        is_value_other = bool(prev_value) and node.value != prev_value
        is_index_other = bool(prev_index) and node.modified_index != prev_index
        if is_value_other or is_index_other:
            causes = []
            if is_value_other:
                causes.append(f"[{prev_value} != {node.value}]")
            if is_index_other:
                causes.append(f"[{prev_index} != {node.modified_index}]")
            raise V2Error(TEST_FAILED, " ".join(causes), self.current_index)
        return node

    def _check_writable(self, path: str) -> None:
        if path in self._read_only:
            raise V2Error(ROOT_READ_ONLY, "/", self.current_index)

    def _make_directories(self, path: str, index: int) -> Node:
        """Return the directory at `path`; create it and its parents if they are missing."""
        node = self.root
        for name in _split_path(path):
            assert node.children is not None
            child = node.children.get(name)
            if child is None:
                child = Node(posixpath.join(node.path, name), index, children={}, parent=node)
                self._attach(child, node, name)
            elif child.children is None:
                # As in etcd, this counts as a failed set, also in other requests.
                self.stats.sets_fail += 1
                raise V2Error(NOT_DIR, child.path, self.current_index)
            node = child
        return node

    def _insert(
        self, path: str, is_dir: bool, value: str, expire_ns: int, *, action: str, may_replace: bool
    ) -> V2Event:
        """Create a node at a clean path, and increase the index."""
        self._check_writable(path)
        index = self.current_index + 1
        directory_path, _, name = path.rpartition("/")
        directory = self._make_directories(directory_path, index)
        assert directory.children is not None
        existing = directory.children.get(name)
        if existing is not None:
            if not may_replace:
                raise V2Error(NODE_EXIST, path, self.current_index)
            if existing.is_dir():
                raise V2Error(NOT_FILE, path, self.current_index)
            self._detach(existing)
        node = Node(path, index, parent=directory)
        view = NodeView(path, modified_index=index, created_index=index)
        if is_dir:
            node.children = {}
            view.is_dir = True
        else:
            node.value = view.value = value
        self._attach(node, directory, name)
        self._set_expiration(node, expire_ns if expire_ns >= _EXPIRE_NS_MIN else 0)
        node.show_expiration(view, self.now_ns)
        self.current_index = index
        return V2Event(action, view, etcd_index=index)

    def _begin(self, action: str, node: Node) -> V2Event:
        """Increase the index, and return the event for a change of `node`. Call this before the change."""
        self.current_index += 1
        view = NodeView(node.path, modified_index=self.current_index, created_index=node.created_index)
        before = node.view(is_recursive=False, now_ns=self.now_ns)
        return V2Event(action, view, before, self.current_index)

    def _write(self, node: Node, event: V2Event, value: str) -> None:
        """Set the value of a file."""
        self._keep(node)
        self.size_bytes += len(value) - len(node.value)
        node.value = event.node.value = value
        node.modified_index = self.current_index

    def _remove(self, action: str, node: Node) -> V2Event:
        """Remove a node and all nodes below it, and notify the watchers."""
        event = self._begin(action, node)
        event.node.is_dir = node.is_dir()
        return self._notify(event, removed=self._detach(node))

    def _attach(self, node: Node, directory: Node, name: str) -> None:
        assert directory.children is not None
        self._keep(directory)
        directory.children[name] = node
        self.size_bytes += node.size()

    def _keep(self, node: Node) -> None:
        """Tell the saves in progress that `node` will change."""
        if self._moments:
            for reference in self._moments.copy():  # the garbage collector may remove some meanwhile
                moment = reference()
                if moment is not None:
                    moment.keep(node)

    def _detach(self, node: Node) -> list[Node]:
        if node.parent is not None:
            self._keep(node.parent)
        removed = node.detach()
        self.size_bytes -= sum([each.size() for each in removed])
        return removed

    def _notify(self, event: V2Event, is_refresh: bool = False, removed: Sequence[Node] = ()) -> V2Event:
        event.is_refresh = is_refresh
        self.history.add(event)
        self.has_had_keys = self.has_had_keys or event.node.key.startswith(_KEYS_PREFIX)
        if not is_refresh:
            self.watchers.notify(event, (node.path for node in removed))
        return event

    def _set_expiration(self, node: Node, expire_ns: int) -> None:
        if node.expire_ns != expire_ns:
            self._keep(node)
            node.expire_ns = expire_ns
        self._watch_expiration(node)

    def _watch_expiration(self, node: Node) -> None:
        if node.expire_ns:
            self._expiring_count += 1
            heapq.heappush(self._expiring, (node.expire_ns, node.path, self._expiring_count, node))

    def _drop_stale_expiring(self) -> None:
        """Remove stale entries from the top of the heap. Others are removed when they get to the top."""
        heap = self._expiring
        while heap and (heap[0][-1].parent is None or heap[0][-1].expire_ns != heap[0][0]):
            heapq.heappop(heap)


@lru_cache(PATHS_REMEMBERED_MAX)
def clean_path(path: str) -> str:
    """Return `path` as an absolute path without empty, `.` and `..` parts, as Go's path.Join("/", path) does."""
    return posixpath.normpath("/" + path.lstrip("/"))


def _split_path(path: str) -> list[str]:
    return [name for name in path.split("/") if name]
