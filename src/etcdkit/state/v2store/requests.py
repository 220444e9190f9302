"""A request of the v2 API as the raft log carries it (etcdserverpb.Request), and its execution on the store.

    PUT     prevExist true: update, or compare-and-swap if more is expected; false: create; not given: swap or set
    POST    create under a unique name        DELETE  delete, or compare-and-delete
    QGET    a get that goes through the log   SYNC    the leader's clock: expire what is due

A PUT below /0/members or to /0/version changes the cluster membership. The applier handles that, not this module.

An update of a directory gives it a new time to live. Members of 3.4 do that, members of 3.5 fail, and all members of a
cluster must do the same. So it fails here, too, unless the proposer has set `time_ns`, which no member reads in a PUT.
Only a member without peers sets it, for `updatedir` and for a refresh. It then cuts its log, so that a member that
joins later gets a snapshot instead of this entry.

Upstream: server/etcdserver/apply_v2.go.
"""

from typing import Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb import etcdserver_pb2
from etcdkit.state.v2store.codec import decode_text, encode_text
from etcdkit.state.v2store.event import V2Event
from etcdkit.state.v2store.store import CLUSTER_NAMESPACE, V2Store

VERSION_PATH: Final = f"{CLUSTER_NAMESPACE}/version"


class RequestV2:
    """One request. Text is in the store's form, see `codec.decode_text`; times are unix nanoseconds, 0 for none."""

    __slots__ = (
        "method",
        "path",
        "value",
        "is_dir",
        "prev_value",
        "prev_index",
        "prev_exist",
        "expire_ns",
        "is_wait",
        "since_index",
        "is_recursive",
        "is_sorted",
        "is_quorum",
        "time_ns",
        "is_stream",
        "refresh",
    )

    def __init__(self, method: str, path: str = "", value: str = "") -> None:
        self.method = method
        self.path = path
        self.value = value
        self.is_dir = False
        self.prev_value = ""
        self.prev_index = 0
        self.prev_exist: bool | None = None
        self.expire_ns = 0
        self.is_wait = False
        self.since_index = 0
        self.is_recursive = False
        self.is_sorted = False
        self.is_quorum = False
        self.time_ns = 0
        self.is_stream = False
        self.refresh: bool | None = None

    def encode(self, request_id: int) -> bytes:
        """Return the data of a log entry. A Go member writes the same: all fields, except two that may be unset."""
        fields = (
            _encode_number(1, request_id),
            _encode_string(2, self.method),
            _encode_string(3, self.path),
            _encode_string(4, self.value),
            _encode_number(5, self.is_dir),
            _encode_string(6, self.prev_value),
            _encode_number(7, self.prev_index),
            b"" if self.prev_exist is None else _encode_number(8, self.prev_exist),
            _encode_number(9, self.expire_ns),
            _encode_number(10, self.is_wait),
            _encode_number(11, self.since_index),
            _encode_number(12, self.is_recursive),
            _encode_number(13, self.is_sorted),
            _encode_number(14, self.is_quorum),
            _encode_number(15, self.time_ns),
            _encode_number(16, self.is_stream),
            b"" if self.refresh is None else _encode_number(17, self.refresh),
        )
        return b"".join(fields)


def _encode_number(field: int, number: int) -> bytes:
    return encode_varint(field << 3) + encode_varint(number)


def _encode_string(field: int, text: str) -> bytes:
    data = encode_text(text)
    return b"%b%b%b" % (encode_varint(field << 3 | 2), encode_varint(len(data)), data)


def read_request(message: etcdserver_pb2.Request) -> RequestV2:
    """Return the request in a log entry."""
    request = RequestV2(decode_text(message.Method), decode_text(message.Path), decode_text(message.Val))
    request.is_dir = message.Dir
    request.prev_value = decode_text(message.PrevValue)
    request.prev_index = message.PrevIndex
    request.prev_exist = message.PrevExist if message.HasField("PrevExist") else None
    request.expire_ns = message.Expiration
    request.is_wait = message.Wait
    request.since_index = message.Since
    request.is_recursive = message.Recursive
    request.is_sorted = message.Sorted
    request.is_quorum = message.Quorum
    request.time_ns = message.Time
    request.is_stream = message.Stream
    request.refresh = message.Refresh if message.HasField("Refresh") else None
    return request


def apply_request(store: V2Store, request: RequestV2) -> V2Event | None:
    """Execute the request; return None for SYNC and for an unknown method. Raise V2Error."""
    method, path = request.method, request.path
    if method == "PUT":
        return _apply_put(store, request)
    if method == "POST":
        return store.create(path, request.value, is_dir=request.is_dir, is_unique=True, expire_ns=request.expire_ns)
    if method == "DELETE":
        if request.prev_index > 0 or request.prev_value:
            return store.compare_and_delete(path, prev_value=request.prev_value, prev_index=request.prev_index)
        return store.delete(path, is_dir=request.is_dir, recursive=request.is_recursive)
    if method == "QGET":
        return store.get(path, recursive=request.is_recursive)
    if method == "SYNC":
        store.delete_expired_keys(request.time_ns)
    return None


def _apply_put(store: V2Store, request: RequestV2) -> V2Event:
    path, value, expire_ns = request.path, request.value, request.expire_ns
    is_refresh = request.refresh is True
    if request.prev_exist is False:
        return store.create(path, value, is_dir=request.is_dir, expire_ns=expire_ns)
    if request.prev_index > 0 or request.prev_value:
        return store.compare_and_swap(
            path,
            prev_value=request.prev_value,
            prev_index=request.prev_index,
            value=value,
            expire_ns=expire_ns,
            is_refresh=is_refresh,
        )
    if request.prev_exist:
        may_be_dir = bool(request.time_ns) or _is_older_cluster(store)
        event = store.update(path, value, expire_ns=expire_ns, is_refresh=is_refresh, may_be_dir=may_be_dir)
        if request.time_ns and event.node.is_dir:
            store.has_updated_directory = True
        return event
    return store.set(path, value, is_dir=request.is_dir, expire_ns=expire_ns, is_refresh=is_refresh)


def _is_older_cluster(store: V2Store) -> bool:
    """Return whether the cluster's version is below 3.5."""
    version = store.find_value(VERSION_PATH)
    return version is not None and tuple(map(int, version.split(".")[:2])) < (3, 5)
