"""A range in chunks, one in memory at a time: each is one message of RangeStream.

    steps: kvs, None, kvs, kvs ...   bytes of one message; None: nothing to send yet, but some work is done
    their end: Answer                the revision at which it began, and the last message: kvs, more, count

All chunks together, in their order, are exactly the answer of `range_steps`. The caller decides when the next one is
made: a slow client costs the memory of one chunk, however long it takes.

Rules
  * All chunks are read at the revision at which the range began; if compaction passes it, the stream ends with
    Compacted.
  * A chunk has at least one KeyValue, and at most CHUNK_BYTES plus one KeyValue.
  * As in etcd, requests that sort or filter have no chunks (api.v3.range_stream).

Upstream: EtcdServer.rangeStream, of 3.7.
"""

from collections.abc import Generator
from typing import Final

from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import Answer, Steps
from etcdkit.state.mvcc.key_value import add_kvs
from etcdkit.state.mvcc.range_query import encode_tail
from etcdkit.state.mvcc.read_view import ReadView
from etcdkit.state.mvcc.store import Store
from etcdkit.state.mvcc.tags import RANGE_KVS

type ChunkSteps = Generator[bytes | None, None, Answer]

# etcd aims at --max-request-bytes. Smaller chunks need less memory for a stalled client, and are as fast: from 64 KiB
# on, the work per message is small compared to that per KeyValue.
CHUNK_BYTES: Final = 256 * 1024
# Keys that one step checks, about 1 ms of work; also the most KeyValues in a chunk.
STEP_KEYS: Final = 1000
# Records that are read before their sizes are checked. If large values follow small ones, some are read in vain: they
# come in the next chunk.
GROUP_RECORDS_MAX: Final = 16
# A KeyValue besides its key and value: the length of the key, and four numbers.
KEY_FIELDS_BYTES_MAX: Final = 50


def chunk_steps(store: Store, request: RangeRequest) -> ChunkSteps:
    """Answer a range that is neither sorted nor filtered, chunk by chunk. Raise FutureRev or Compacted."""
    view = store.open_view(STEP_KEYS)
    revision = view.revision_of(request)
    store.counters.ranges += 1
    last, count, more = (b"", 0, False) if request.count_only else (yield from _kv_steps(view, request, revision))
    if more or request.count_only:
        count = yield from view.count_steps(request.key, request.range_end, revision)
    return Answer(view.revision, last + encode_tail(count, more))


def _kv_steps(
    view: ReadView, request: RangeRequest, revision: int
) -> Generator[bytes | None, None, tuple[bytes, int, bool]]:
    """Return the last chunk, the number of KeyValues in all chunks, and whether the limit cut off others."""
    limit = max(request.limit, 0)
    sent = 0
    chunk = b""  # kept until another one follows: the last chunk is returned, not yielded
    index = view.keyspace.index
    for keys in view.walk_keys(request.key, request.range_end, revision, STEP_KEYS):
        if request.keys_only:
            found = [key for key in keys if index.get(key, revision) is not None]
        else:
            found = index.find_records(keys, revision)
        if not found:
            yield None
        at = 0
        while at < len(found):
            if limit and sent == limit:
                return chunk, sent, True
            if chunk:
                taken_out, chunk = [chunk], b""
                yield taken_out.pop()  # no reference stays here: the caller can free it
            wanted = min(len(found), at + limit - sent) if limit else len(found)
            if request.keys_only:
                chunk, taken = yield from _keys_chunk_steps(view, found[at:wanted], revision)
            else:
                chunk, taken = yield from _chunk_read_steps(view, found[at:wanted], revision)
            at += taken
            sent += taken
    return chunk, sent, False


def _chunk_read_steps(view: ReadView, records: list[bytes], revision: int) -> Steps[tuple[bytes, int]]:
    """Return one chunk of the first of `records`, and how many of them it holds."""
    kvs: list[bytes] = []
    size, group = 0, 1
    while len(kvs) < len(records) and size < CHUNK_BYTES:
        disk_reads = view.keyspace.backend.disk_reads
        for kv in view.read_some(records[len(kvs) : len(kvs) + group], revision):
            if size >= CHUNK_BYTES:
                break
            kvs.append(kv)
            size += len(kv)
        group = min(2 * group, GROUP_RECORDS_MAX)
        if view.keyspace.backend.disk_reads != disk_reads:
            yield
    return _encode_chunk(kvs)


def _keys_chunk_steps(view: ReadView, keys: list[bytes], revision: int) -> Steps[tuple[bytes, int]]:
    """Return one chunk of the first of `keys`, which exist, without their values; and how many of them it holds."""
    count, size = 0, 0
    while count < len(keys) and size < CHUNK_BYTES:
        size += len(keys[count]) + KEY_FIELDS_BYTES_MAX
        count += 1
    return _encode_chunk((yield from view.keys_only_steps(keys[:count], revision, view.keyspace.keys_only_drops_lease)))


def _encode_chunk(kvs: list[bytes]) -> tuple[bytes, int]:
    pieces: list[bytes] = []
    add_kvs(pieces, RANGE_KVS, kvs)
    return b"".join(pieces), len(kvs)
