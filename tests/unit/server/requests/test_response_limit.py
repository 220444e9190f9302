"""A request whose response cannot fit is refused, and changes nothing. All others are answered."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from etcdkit.base.errors import RESOURCE_EXHAUSTED
from etcdkit.pb import rpc_pb2 as pb
from tests.support.event_loop import until
from tests.unit.api.v3.unary_call import open_api

pytestmark = pytest.mark.medium

KEYS, VALUE = [b"%03d" % number for number in range(100)], bytes(100_000)
LIMIT_BYTES = 6_000_000
SMALL_VALUE = bytes(5000)
ALL, HALF = {"key": b"0", "range_end": b"9"}, {"key": b"0", "range_end": b"050"}
BY_VALUE = {"sort_target": "VALUE", "sort_order": "ASCEND"}
NEVER = [pb.Compare(key=b"missing", version=1)]


def get(**fields):
    return pb.RequestOp(request_range=pb.RangeRequest(**fields))


def delete(**fields):
    return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(prev_kv=True, **fields))


def erase(**fields):
    return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(**fields))


def put(key):
    return pb.RequestOp(request_put=pb.PutRequest(key=key))


def nest(*ops):
    return pb.RequestOp(request_txn=pb.TxnRequest(success=ops).SerializeToString())


TOO_LARGE = {
    "range": pb.RangeRequest(**ALL),
    "high limit": pb.RangeRequest(**ALL, limit=90),
    "reversed, with a limit": pb.RangeRequest(**ALL, sort_order="DESCEND", limit=2090),
    "filter": pb.RangeRequest(**ALL, min_mod_revision=10),
    "keys by value": pb.RangeRequest(**ALL, **BY_VALUE, keys_only=True),
    "two halves": pb.TxnRequest(success=[get(**HALF), get(key=b"050", range_end=b"9")]),
    "single keys": pb.TxnRequest(success=[get(key=key) for key in KEYS]),
    "deletion": pb.DeleteRangeRequest(**ALL, prev_kv=True),
    "deletion in a transaction": pb.TxnRequest(compare=NEVER, failure=[delete(**ALL)]),
    "nested deletion": pb.TxnRequest(success=[nest(delete(**ALL))]),
    "single deletions": pb.TxnRequest(success=[delete(key=key) for key in KEYS]),
    "range beside a put": pb.TxnRequest(success=[put(b"new"), get(**ALL)]),
    "the same half before and after a put": pb.TxnRequest(success=[get(**HALF), put(b"000"), get(**HALF)]),
    "a half and its deletion": pb.TxnRequest(success=[get(**HALF), delete(**HALF)]),
    "past range after a deletion": pb.TxnRequest(success=[erase(**ALL), get(**ALL, revision=101)]),
}
FITTING = {
    "half": pb.RangeRequest(**HALF),
    "page": pb.RangeRequest(**ALL, limit=55),
    "page by value": pb.RangeRequest(**ALL, **BY_VALUE, limit=55),
    "filter": pb.RangeRequest(**ALL, min_mod_revision=50),
    "keys": pb.RangeRequest(**ALL, keys_only=True),
    "count": pb.RangeRequest(**ALL, count_only=True),
    "single keys at a revision": pb.TxnRequest(success=[get(key=key, revision=101) for key in KEYS[:50]]),
    "the same half twice": pb.TxnRequest(success=[get(**HALF), get(**HALF)]),
    "deletion of half": pb.DeleteRangeRequest(**HALF, prev_kv=True),
    "deletion without values": pb.DeleteRangeRequest(**ALL),
    "the other branch": pb.TxnRequest(compare=NEVER, success=[delete(**ALL)], failure=[put(b"new")]),
}


@asynccontextmanager
async def open_filled(folder):
    async with open_api(folder, txn_ops_max=128) as api:
        for key in KEYS:
            await api.ask(api.kv.put, pb.PutRequest(key=key, value=VALUE), pb.PutResponse)
        # A range with few keys is answered at once if all its values are in memory already.
        for first in range(8000, 10000, 100):
            puts = [pb.RequestOp(request_put=pb.PutRequest(key=b"8%d" % (first + number))) for number in range(100)]
            await api.ask(api.kv.txn, pb.TxnRequest(success=puts), pb.TxnResponse)
        api.server.reads.limit.bytes_max = LIMIT_BYTES
        yield api


@asynccontextmanager
async def open_small(folder, values, limit_bytes):
    async with open_api(folder, txn_ops_max=128) as api:
        puts = [pb.PutRequest(key=key, value=value) for key, value in zip(KEYS, values, strict=True)]
        await asyncio.gather(*(api.ask(api.kv.put, each, pb.PutResponse) for each in puts))
        api.server.backend.commit_soon()  # only a store that is larger than the limit is measured
        await until(lambda: api.server.backend.size_in_use_bytes() > sum(map(len, values)))
        api.server.reads.limit.bytes_max = limit_bytes
        yield api


async def send(api, request):
    handlers = {pb.RangeRequest: api.kv.range, pb.TxnRequest: api.kv.txn, pb.DeleteRangeRequest: api.kv.delete_range}
    return await api.call(handlers[type(request)], request.SerializeToString())


def test_a_response_that_cannot_fit_is_refused_until_there_is_room(tmp_path):
    async def scenario():
        async with open_filled(tmp_path) as api:
            store = api.server.store
            revision = store.current_revision
            for name, request in TOO_LARGE.items():
                code, text = (await send(api, request)).status or (0, "answered")
                assert code == RESOURCE_EXHAUSTED and "in pages" in text, (name, text)
            assert store.current_revision == revision
            assert not store.open_view(1).keyspace.read_holds

            api.server.reads.limit.bytes_max = 2 * LIMIT_BYTES
            assert len((await send(api, TOO_LARGE["range"])).response) > len(KEYS) * len(VALUE)
            assert len((await send(api, TOO_LARGE["deletion"])).response) > len(KEYS) * len(VALUE)

    asyncio.run(scenario())


def test_a_response_that_fits_is_answered_although_the_store_does_not(tmp_path):
    async def scenario():
        async with open_filled(tmp_path) as api:
            for name, request in sorted(FITTING.items(), key=lambda item: item[0].startswith("deletion")):
                assert (await send(api, request)).status is None, name
            assert api.server.store.keys_total == 1

    asyncio.run(scenario())


@pytest.mark.parametrize("target", ["KEY", "CREATE", "MOD", "VALUE"])
@pytest.mark.parametrize("are_first_large", [True, False])
def test_a_sorted_page_is_measured_by_the_keys_that_it_selects(tmp_path, target, are_first_large):
    async def scenario():
        values = [key + (SMALL_VALUE if (number < 50) == are_first_large else b"") for number, key in enumerate(KEYS)]
        async with open_small(tmp_path, values, 30 * len(SMALL_VALUE)) as api:
            for order in ("ASCEND", "DESCEND"):
                page = get(**ALL, sort_target=target, sort_order=order, limit=50)
                status = (await send(api, pb.TxnRequest(success=[put(b"new"), page]))).status
                # A sort by value holds the first values before it finds the others.
                is_large = (order == "ASCEND") == are_first_large or (target == "VALUE" and are_first_large)
                assert (status and status[0]) == (RESOURCE_EXHAUSTED if is_large else None), order

    asyncio.run(scenario())


@pytest.mark.parametrize(
    "earlier",
    [
        [erase(**HALF)],
        [delete(**HALF), erase(key=b"050", range_end=b"\0")],
        [erase(key=key) for key in KEYS[:50]],
        [put(key) for key in KEYS[:50]],
    ],
    ids=["range deleted", "open range deleted", "keys deleted", "keys overwritten"],
)
def test_values_that_the_transaction_has_removed_do_not_count(tmp_path, earlier):
    async def scenario():
        limit_bytes = 60 * len(SMALL_VALUE)
        async with open_small(tmp_path, [SMALL_VALUE] * len(KEYS), limit_bytes) as api:
            call = await send(api, pb.TxnRequest(success=[*earlier, get(**ALL)]))
            assert call.status is None and len(call.response) < limit_bytes

    asyncio.run(scenario())
