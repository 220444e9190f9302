"""What a mirror writes, with clients that only remember it."""

from typing import Any, cast

import pytest

from etcdkit.admin.mirror import ExtraKeys, MirrorJob
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import Operation
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

COMPACTED = rpc.WatchResponse(canceled=True, compact_revision=9)


class Source:
    """Has keys in pages of two, and then responses of a watch."""

    def __init__(self, keys: list[bytes], responses: list[rpc.WatchResponse]) -> None:
        self.kv = self
        self.keys = keys
        self.responses = responses
        self.watched: list[rpc.WatchCreateRequest] = []

    def get(self, key: bytes, *, revision: int = 0, **options: Any) -> rpc.RangeResponse:
        assert revision in (0, 5)
        left = [each for each in self.keys if each >= key]
        header = rpc.ResponseHeader(revision=5 if not revision else 7)
        kvs = [kv_pb2.KeyValue(key=each, value=b"v") for each in left[:2]]
        return rpc.RangeResponse(header=header, kvs=kvs, more=len(left) > 2)

    def watch(self, request: rpc.WatchCreateRequest) -> list[rpc.WatchResponse]:
        self.watched.append(request)
        return self.responses


class Destination:
    """Writes down what each request changes."""

    def __init__(self) -> None:
        self.kv = self
        self.written: list[list[str]] = []

    def put(self, key: bytes, value: bytes, *, timeout: float | None) -> None:
        self.written.append([f"put {key.decode()} {value.decode()}"])

    def txn(self, *, success: list[Operation], timeout: float | None) -> None:
        self.written.append([self._describe(change) for change in success])

    def _describe(self, change: Operation) -> str:
        if isinstance(change, rpc.PutRequest):
            return f"put {change.key.decode()} {change.value.decode()}"
        assert isinstance(change, rpc.DeleteRangeRequest)
        return f"del {change.key.decode()}"


def event(revision: int, key: str, value: str | None) -> kv_pb2.Event:
    kind = kv_pb2.Event.DELETE if value is None else kv_pb2.Event.PUT
    kv = kv_pb2.KeyValue(key=key.encode(), value=(value or "").encode(), mod_revision=revision)
    return kv_pb2.Event(type=kind, kv=kv)


def mirror(source: Source, *, first_revision: int = 0, changes_max: int = 128) -> tuple[list[list[str]], MirrorJob]:
    """Copy until the source has compacted what is next; return what was written."""
    destination = Destination()
    clients = cast(RpcClient, source), cast(RpcClient, destination)
    copy = MirrorJob(*clients, prefix=b"a/", new_prefix=b"b/", changes_max=changes_max)
    with pytest.raises(EtcdError, match="required revision has been compacted"):
        copy.run(first_revision, ExtraKeys.KEEP)
    return destination.written, copy


def test_all_keys_are_copied_and_then_the_changes_after_their_revision() -> None:
    source = Source([b"a/1", b"a/2", b"a/3"], [COMPACTED])
    written, copy = mirror(source)
    assert written == [["put b/1 v"], ["put b/2 v"], ["put b/3 v"]]
    assert copy.copied == 3
    assert source.watched[0].start_revision == 6


def test_each_revision_is_one_transaction() -> None:
    changes = [event(6, "a/1", "x"), event(7, "a/1", None), event(7, "a/2", "y"), event(8, "a/1", "z")]
    written, _ = mirror(Source([], [rpc.WatchResponse(events=changes), COMPACTED]))
    assert written == [["put b/1 x"], ["del b/1", "put b/2 y"], ["put b/1 z"]]


def test_a_key_that_one_revision_deletes_and_puts_is_written_once() -> None:
    changes = [event(6, "a/1", None), event(6, "a/2", None), event(6, "a/1", "x")]
    written, _ = mirror(Source([], [rpc.WatchResponse(events=changes), COMPACTED]))
    assert written == [["put b/1 x", "del b/2"]]


@pytest.mark.parametrize(("changes_max", "sizes"), [(2, [2, 2, 1]), (5, [5]), (0, [5])])
def test_a_revision_that_is_too_large_is_split(changes_max: int, sizes: list[int]) -> None:
    changes = [event(6, f"a/{number}", None) for number in range(5)]
    written, copy = mirror(Source([], [rpc.WatchResponse(events=changes), COMPACTED]), changes_max=changes_max)
    assert [len(changes) for changes in written] == sizes
    assert copy.copied == 5


def test_with_a_first_revision_only_changes_are_copied() -> None:
    source = Source([b"a/1"], [COMPACTED])
    assert mirror(source, first_revision=4)[0] == []
    assert source.watched[0].start_revision == 4
