# Generated from client/aio/client.py by tools/generate_sync_client.py. Do not edit.
"""The client of a cluster.

    with Client("10.0.0.1:2379,10.0.0.2:2379", namespace="shop/") as client:
        client.put("price", "12")
        price = client.get("price")

It connects with the first request. A request that failed is repeated on another member if that cannot do harm: reads
always, writes only if they were certainly not sent.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from google.protobuf.message import Message

from etcdkit.base.errors import EtcdError
from etcdkit.client.errors import explain
from etcdkit.client.operations import lease_id
from etcdkit.client.options import TIMEOUT_SECONDS_DEFAULT, make_options
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import Answer, Method
from etcdkit.client.rpc.request import compare, txn_request, watch_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.auth import Auth
from etcdkit.client.sync.cluster import Cluster
from etcdkit.client.sync.lease import Lease
from etcdkit.client.sync.lock import Election, Lock
from etcdkit.client.sync.maintenance import Maintenance
from etcdkit.client.sync.mirror import Mirror
from etcdkit.client.sync.runtime import Connections
from etcdkit.client.sync.txn import Txn
from etcdkit.client.sync.watch import Watch
from etcdkit.client.values import KeyValue
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.rpc.client import RpcClient
    from etcdkit.client.rpc.watch import Watcher

PAGE_KEYS = 1_000


class Client:
    """All members of one cluster. Keys and values are text (sent as UTF-8) or bytes; what comes back is bytes."""

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        user: Text = "",
        password: Text = "",
        ca: str = "",
        cert: str = "",
        key: str = "",
        namespace: Text = "",
        timeout: float | None = TIMEOUT_SECONDS_DEFAULT,
    ) -> None:
        """`endpoints`: `host:port`, several with commas or as a sequence. Without them etcdctl's variables are read
        (ETCDCTL_ENDPOINTS, ETCDCTL_USER, ETCDCTL_CACERT ...), and 127.0.0.1:2379 is the default.

        `ca`, `cert`, `key`: PEM files for TLS. `namespace` is put before all keys, and is not shown. `timeout`: seconds
        for each request with all its repetitions; None: no limit.
        """
        options = make_options(
            endpoints, user=user, password=password, ca=ca, cert=cert, key=key, namespace=namespace, timeout=timeout
        )
        self.space = options.space
        self._connections = Connections(options)
        self.cluster = Cluster(self)
        self.maintenance = Maintenance(self)
        self.auth = Auth(self)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def close(self) -> None:
        """End all watches, and close the connections. A later request opens them again.

        ```python
        client.close()
        ```
        """
        self._connections.close()

    # -- keys

    def get(self, key: Text, *, revision: int = 0, serializable: bool = False) -> KeyValue | None:
        """Return a key, or None if it does not exist.

        ```python
        found = client.get("price")
        print(found.text if found else "no price yet")
        ```

        `revision`: as it was then. `serializable`: any member answers from what it has, which is faster and may be old.
        """
        request = rpc.RangeRequest(key=self.space.key(key), revision=revision, serializable=serializable)
        answer = self.call(method.KV_RANGE, request)
        return self.space.kv(answer.kvs[0]) if answer.kvs else None

    def scan(
        self, prefix: Text = "", *, revision: int = 0, keys_only: bool = False, page: int = PAGE_KEYS
    ) -> Iterator[KeyValue]:
        """Yield all keys that begin with `prefix`, in their order, as they were at one revision.

        ```python
        for found in client.scan("users/"):
            print(found.name, found.text)
        ```

        They are read in pages of so many keys. Raise Compacted if the revision is removed meanwhile.
        """
        for answer in self._pages(prefix, revision, keys_only, page):
            for kv in answer.kvs:
                yield self.space.kv(kv)

    def read_all(self, prefix: Text = "") -> tuple[int, list[KeyValue]]:
        """Return a revision, and all keys that begin with `prefix` as they were then: a watch can continue after it.

        ```python
        revision, settings = client.read_all("config/")
        changes = client.watch(prefix="config/", since=revision + 1)
        ```
        """
        revision = 0
        found: list[KeyValue] = []
        for answer in self._pages(prefix, 0, False, PAGE_KEYS):
            revision = revision or answer.header.revision
            found += map(self.space.kv, answer.kvs)
        return revision, found

    def count(self, prefix: Text = "") -> int:
        """Return how many keys begin with `prefix`.

        ```python
        workers = client.count("workers/")
        ```
        """
        first, end = self.space.prefix(prefix)
        answer = self.call(method.KV_RANGE, rpc.RangeRequest(key=first, range_end=end, count_only=True))
        return answer.count

    def put(self, key: Text, value: Text, *, lease: Lease | int = 0) -> int:
        """Write a key; return the revision of the write.

        ```python
        revision = client.put("price", "12")
        ```
        """
        request = rpc.PutRequest(key=self.space.key(key), value=to_bytes(value), lease=lease_id(lease))
        answer = self.call(method.KV_PUT, request)
        return answer.header.revision

    def put_new(self, key: Text, value: Text, *, lease: Lease | int = 0) -> int | None:
        """Write a key that must not exist yet; return the revision, or None if it exists.

        ```python
        if client.put_new("users/anna", "Anna") is None:
            print("the name is taken")
        ```
        """
        return self._put_if("create", self.space.key(key), 0, to_bytes(value), lease_id(lease))

    def replace(self, found: KeyValue, value: Text) -> int | None:
        """Write a key unless it has changed since it was read; return the revision, or None if it has changed.

        ```python
        found = client.get("price")
        if found is not None and client.replace(found, "13") is None:
            print("another client has changed the price")
        ```
        """
        return self._put_if("mod", self.space.key(found.key), found.mod_revision, to_bytes(value), found.lease)

    def delete(self, key: Text) -> bool:
        """Delete a key; return whether it existed.

        ```python
        existed = client.delete("price")
        ```
        """
        answer = self.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=self.space.key(key)))
        return answer.deleted > 0

    def delete_prefix(self, prefix: Text) -> int:
        """Delete all keys that begin with `prefix`; return how many there were.

        ```python
        client.delete_prefix("sessions/")
        ```
        """
        first, end = self.space.prefix(prefix)
        answer = self.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=first, range_end=end))
        return answer.deleted

    def txn(self) -> Txn:
        """Begin a transaction.

        ```python
        result = client.txn().when(missing("b")).then(put("b", "1")).otherwise(get("b")).commit()
        ```
        """
        return Txn(self)

    # -- what lasts

    def watch(
        self, key: Text | None = None, *, prefix: Text | None = None, since: int = 0, previous: bool = False
    ) -> Watch:
        """Watch a key, or all that begin with `prefix`, from now or from the revision `since` on.

        ```python
        with client.watch(prefix="config/") as changes:
            client.put("config/timeout", "30")
            for change in changes:
                print(change.kv.name, "deleted" if change.is_delete else change.kv.text)
                break
        ```

        `previous`: events have the key as it was before.
        """
        first, end = self.space.key_or_prefix(key, prefix)
        request = watch_request(first, range_end=end, start_revision=since, prev_kv=previous)
        return Watch(self.open_watch(request), self.space)

    def lease(self, ttl: int = 10) -> Lease:
        """Return a lease of so many seconds, which is renewed while its block runs.

        ```python
        with client.lease(ttl=10) as lease:
            client.put("workers/a", "busy", lease=lease)
        ```
        """
        return Lease(self, ttl)

    def lock(self, name: Text, *, ttl: int = 10, timeout: float | None = None) -> Lock:
        """Return a lock. Its block begins when the lock is free; after `timeout` seconds TimeoutError is raised.

        ```python
        with client.lock("job", ttl=10) as lock:
            print("send this number with each write:", lock.revision)
        ```
        """
        return Lock(self, name, ttl, timeout)

    def election(self, name: Text) -> Election:
        """Return an election.

        ```python
        with client.election("leader").campaign("host-a"):
            print("host-a leads")
        ```
        """
        return Election(self, name)

    def mirror(self, prefix: Text) -> Mirror:
        """Return a mapping of all keys that begin with `prefix`, which a watch keeps current in its block.

        ```python
        with client.mirror("config/") as config:
            print(config["timeout"].text)
        ```
        """
        return Mirror(self, prefix)

    # -- below

    def _pages(self, prefix: Text, revision: int, keys_only: bool, page: int) -> Iterator[rpc.RangeResponse]:
        """Yield the answers for all keys with a prefix, at one revision."""
        first, end = self.space.prefix(prefix)
        request = rpc.RangeRequest(key=first, range_end=end, revision=revision, keys_only=keys_only, limit=page)
        while True:
            answer = self.call(method.KV_RANGE, request)
            yield answer
            if not answer.more:
                return
            request.key = answer.kvs[-1].key + b"\0"
            request.revision = request.revision or answer.header.revision

    def open_watch(self, request: rpc.WatchCreateRequest) -> Watcher:
        """Return a watch like those of `client.rpc`, which ends when this client is closed.

        ```python
        from etcdkit.pb import rpc_pb2

        changes = client.open_watch(rpc_pb2.WatchCreateRequest(key=b"price"))
        changes.close()
        ```
        """
        return self._connections.watch(request)

    @property
    def rpc(self) -> RpcClient:
        """The thin client below: one method for each RPC, with the messages of `etcdkit.pb.rpc_pb2`, no namespace."""
        return self._connections.current()

    def call(self, target: Method[Answer], request: Message, endpoint: str = "") -> Answer:
        """Send a request of `client.rpc.method`, to one endpoint or to the next one in turn. Raise EtcdError.

        ```python
        from etcdkit.client.rpc import method
        from etcdkit.pb import rpc_pb2

        answer = client.call(method.KV_RANGE, rpc_pb2.RangeRequest(key=b"price"))
        ```
        """
        try:
            return self._connections.current((endpoint,) if endpoint else ()).call(target, request)
        except EtcdError as error:
            raise explain(error) from None

    def _put_if(self, field: str, key: bytes, revision: int, value: bytes, lease: int) -> int | None:
        condition = compare(field, key, "=", revision)
        request = txn_request([condition], [rpc.PutRequest(key=key, value=value, lease=lease)])
        answer = self.call(method.KV_TXN, request)
        return answer.header.revision if answer.succeeded else None
