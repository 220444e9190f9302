import pytest

from etcdkit.base.errors import EtcdError, PermissionDenied, RequestTooManyRequests
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import delete_request, put_request, txn_request
from etcdkit.client.usage import scan as scanning
from etcdkit.client.usage.scan import UsageScan
from etcdkit.client.usage.tally import UsageTally
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.event_loop import run
from tests.unit.api.dashboard.one_member import with_member


async def put_all(calls, keys, value=b"v"):
    for at in range(0, len(keys), 100):
        await calls.call(method.KV_TXN, txn_request(success=[put_request(key, value) for key in keys[at : at + 100]]))


def make_scan(calls, prefix=b"", answers=None):
    async def read(request):
        answer = await calls.call(method.KV_RANGE, request)
        if answers is not None and not request.keys_only:
            answers.append(answer)
        return answer

    tally = UsageTally(prefix, depth=1, delimiter=b"/", rows_max=10)
    return UsageScan(read, tally), tally


def test_changes_during_a_scan_are_not_seen(tmp_path):
    keys = [b"\0", b"\0\0", *(b"/%c/%04d" % (folder, at) for folder in b"abc" for at in range(500)), b"\xff\xff"]

    async def scenario(calls):
        await put_all(calls, keys)
        answers = []
        scan, tally = make_scan(calls, answers=answers)
        steps = scan.run()
        await anext(steps)
        await calls.call(method.KV_DELETE_RANGE, delete_request(b"/b/", prefix=True))
        await calls.call(method.KV_DELETE_RANGE, delete_request(b"\xff\xff"))
        await put_all(calls, [b"/c/%04d" % at for at in range(400, 700)], b"longer")
        async for _ in steps:
            pass
        report = tally.report(scan.revision)
        assert [(row.keys, row.size_bytes) for row in report.rows] == [(500, 4000)] * 3 + [(1, 3), (1, 3), (1, 2)]
        assert scan.done == scan.total == len(keys)
        assert max(len(answer.kvs) for answer in answers) <= scanning.PAGE_KEYS_MAX
        # What the member has to count for all pages together is linear in the keys.
        assert sum(answer.count for answer in answers if answer.kvs) < 2 * len(keys)

    with_member(tmp_path, scenario)


def test_pages_shrink_for_large_values(tmp_path, monkeypatch):
    monkeypatch.setattr(scanning, "PAGE_BYTES", 3000)

    async def scenario(calls):
        await put_all(calls, [b"k%03d" % at for at in range(100)], bytes(1000))
        answers = []
        scan, _ = make_scan(calls, answers=answers)
        async for _ in scan.run():
            pass
        assert scan.done == 100 and max(len(answer.kvs) for answer in answers[2:]) == 2

    with_member(tmp_path, scenario)


def test_overlapping_ranges_count_once_and_end_at_the_prefix(tmp_path):
    async def scenario(calls):
        scan, tally = make_scan(calls, b"k")
        async for _ in scan.run([(b"a", b"k2"), (b"k1", b"k3"), (b"k2", b"k2\0"), (b"k4", b"\0"), (b"k5", b"k6")]):
            pass
        assert [row.name for row in tally.report(1).rows] == [b"k1", b"k2", b"k4", b"k5"]

    with_member(tmp_path, scenario, b"a", b"k1", b"k2", b"k3", b"k4", b"k5", b"l")


def test_a_compaction_ends_the_scan_with_its_reason(tmp_path):
    async def scenario(calls):
        await put_all(calls, [b"k%d" % at for at in range(20)])
        steps = make_scan(calls)[0].run()
        await anext(steps)
        await put_all(calls, [b"later"])
        await calls.call(method.KV_COMPACT, rpc.CompactionRequest(revision=3))
        with pytest.raises(EtcdError, match="revision 2 was compacted while it was read"):
            await anext(steps)

    with_member(tmp_path, scenario)


def test_a_read_that_the_limits_refuse_is_repeated():
    answers = [RequestTooManyRequests(), rpc.RangeResponse(), RequestTooManyRequests(), PermissionDenied()]

    async def read(request):
        answer = answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    with pytest.raises(PermissionDenied):
        run(anext(UsageScan(read, UsageTally(b"", depth=1, delimiter=b"/", rows_max=1)).run()))
