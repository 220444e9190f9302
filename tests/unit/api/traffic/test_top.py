"""The busiest clients and prefixes: the counting, and who may see what."""

import random

import pytest

from etcdkit.api.traffic.load import ROWS_MAX, RecentLoad, RequestSampler, largest
from etcdkit.api.traffic.visit import LoadRow
from etcdkit.client.rpc import method
from etcdkit.client.rpc.traffic import TRAFFIC_TOP
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb import v3lock_pb2
from etcdkit.pb.traffic_pb2 import TopRequest
from tests.support.event_loop import run
from tests.unit.api.traffic.member import running_member


def count(load, key, size=1, client=("10.0.0.1", b"")):
    request = LoadRow()
    request.requests, request.bytes_received = 1, size
    load.count(client, "", key, request, 1)


def test_prefixes_at_each_depth():
    for key, prefixes in {
        b"/a/b/c": [b"/a/", b"/a/b/", b"/a/b/", b"/a/b/"],
        b"a/b/c/d/e/f": [b"a/", b"a/b/", b"a/b/c/", b"a/b/c/d/"],
        b"/flat": [b"/flat"] * 4,
        b"k" * 10_000 + b"/": [b"k" * 128] * 4,
    }.items():
        load = RecentLoad(lambda: 0.0)
        count(load, key)
        assert [prefix for table in load.current_slots()[0].tables[1:] for _, prefix in table] == prefixes


def test_a_range_of_all_keys_has_no_prefix():
    load = RecentLoad(lambda: 0.0)
    count(load, b"\0")

    assert [len(table) for table in load.current_slots()[0].tables] == [1, 0, 0, 0, 0]


def test_the_last_minute_is_kept_and_no_more_than_seventy_seconds():
    now = [5.0]
    load = RecentLoad(lambda: now[0])
    count(load, b"a")
    for now[0], requests, seconds in ((5.0, 1, 1), (74.0, 1, 69), (75.0, 0, 60), (9999.0, 0, 64)):
        assert (sum(slot.total.requests for slot in load.current_slots()), load.seconds()) == (requests, seconds)


def test_endless_keys_and_clients_take_bounded_memory_and_hide_no_large_row():
    load = RecentLoad(lambda: 0.0)
    count(load, b"/large/", size=1 << 20)
    for number in range(5000):
        count(load, b"/jobs/%d/x" % number, client=(str(number), b""))
        if number % 50 == 0:
            count(load, b"/busy/x")
    (slot,) = load.current_slots()

    assert max(map(len, slot.tables)) <= ROWS_MAX
    assert [(key[1], row.requests) for key, row in largest(slot.tables[1], False)[:2]] == [
        (b"/jobs/", 5000),
        (b"/busy/", 100),
    ]
    assert [largest(slot.tables[2], by_bytes)[0][0][1] for by_bytes in (False, True)] == [b"/busy/", b"/large/"]


def test_samples_are_few_and_miss_no_client_that_keeps_a_rhythm():
    random.seed(1)
    sampler, weights = RequestSampler(), []
    for _ in range(20):
        sampler.reset()
        weights += [sampler.take_weight() for _ in range(20_000)]

    assert weights[:100] == [1] * 100
    assert sum(map(bool, weights)) < len(weights) / 50
    assert all(90_000 < sum(weights[client::4]) < 110_000 for client in range(4))


def test_all_apis_are_counted(tmp_path):
    async def scenario():
        async with running_member(tmp_path) as member:
            await member.put(b"/big/x/1", b"x" * 10_000)
            await member.call(method.KV_RANGE, rpc.RangeRequest(key=b"/big/x/1"))
            for _ in range(3):
                await member.gateway_put(b"/web/1", source="127.0.0.5")
            for verb in ("PUT", "GET", "GET", "GET"):
                await member.http(verb, "/v2/keys/old/1", source="127.0.0.6")
            await member.call(method.KV_TXN, rpc.TxnRequest(success=[{"request_put": {"key": b"/big/y/1"}}]))
            return await member.top(), await member.top(depth=1, limit=1, by_bytes=True)

    top, by_bytes = run(scenario())

    assert [(row.prefix, row.requests, row.writes) for row in top.prefixes] == [
        (b"/v2/keys/old/", 4, 1),
        (b"/web/", 3, 3),
        (b"/big/x/", 2, 1),
        (b"/big/y/", 1, 1),
    ]
    assert {row.address: row.requests for row in top.clients} == {"127.0.0.1": 4, "127.0.0.5": 3, "127.0.0.6": 4}
    assert (top.total.requests, top.other_prefixes.requests, top.is_sampled) == (11, 1, False)
    (big,) = by_bytes.prefixes
    assert big.prefix == b"/big/" and 10_000 < big.bytes_received < 10_100 and 10_000 < big.bytes_sent < 10_200


def test_a_lock_is_one_request_to_its_folder(tmp_path):
    async def scenario():
        async with running_member(tmp_path) as member:
            await member.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(ID=1, TTL=600))
            await member.raw(b"/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest(name=b"job", lease=1))
            await member.raw(b"/v3lockpb.Lock/Unlock", v3lock_pb2.UnlockRequest(key=b"job/1"))
            return await member.top()

    assert [(row.prefix, row.requests) for row in run(scenario()).prefixes] == [(b"job/", 2)]


def test_names_are_shown_only_to_who_may_read_them(tmp_path):
    async def scenario():
        async with running_member(tmp_path) as member:
            await member.http("PUT", "/v2/keys/old/1")
            await member.enable_v2_auth()
            root, alice = await member.enable_auth()
            for key in (b"a/x/1", b"b/x/1", b"a"):
                await member.put(key, token=root)
            assert await member.error(TRAFFIC_TOP, TopRequest()) == "etcdserver: user name is empty"
            assert await member.error(TRAFFIC_TOP, TopRequest(), b"x.1") == "etcdserver: invalid auth token"
            assert "at most 4" in await member.error(TRAFFIC_TOP, TopRequest(depth=5), root)
            return await member.top(root), await member.top(alice)

    of_root, of_alice = run(scenario())

    assert {row.prefix for row in of_root.prefixes} == {b"a/x/", b"b/x/", b"a"}
    assert {row.user for row in of_root.clients} == {b"", b"root"}
    assert ([row.prefix for row in of_alice.prefixes], [row.user for row in of_alice.clients]) == (
        [b"a/x/"],
        [b"alice"],
    )
    assert of_alice.other_prefixes.requests == of_alice.total.requests - 1


@pytest.mark.parametrize("weight", [0, 64])
@pytest.mark.parametrize("settings", [{}, {"client_limit_requests": 1000}])
def test_large_requests_and_answers_count_once_whether_sampled_or_not(tmp_path, weight, settings):
    def pick_next(member):
        sampler = member.traffic.sampler
        sampler._skips, sampler._weight = (0, weight) if weight else (1000, 1)

    async def scenario():
        async with running_member(tmp_path, **settings) as member:
            await member.http("PUT", "/v2/keys/old/1", b"value=" + b"x" * 100_000)
            pick_next(member)
            await member.put(b"/large/1", b"x" * 100_000)
            pick_next(member)
            await member.call(method.KV_RANGE, rpc.RangeRequest(key=b"/large/1"))
            pick_next(member)
            await member.http("GET", "/v2/keys/old/1")
            return await member.top(depth=1)

    rows = {
        row.prefix: (row.requests, row.bytes_received // 10_000, row.bytes_sent // 10_000)
        for row in run(scenario()).prefixes
    }

    assert rows == {b"/large/": (2, 10, 10), b"/v2/keys/old/": (2, 10, 20)}


def test_events_count_for_their_watcher_and_their_key(tmp_path):
    async def scenario():
        async with running_member(tmp_path) as member:
            stream = await member.channel.stream(method.WATCH_PATH)
            for _ in range(2):
                create = rpc.WatchCreateRequest(key=b"/", range_end=b"0")
                await stream.write(rpc.WatchRequest(create_request=create).SerializeToString())
                await stream.read()
            sent = {}
            for key, size in ((b"/small/", 1000), (b"/large/", 500_000)):
                answer = await member.put(key + b"1", b"x" * size)
                sent[key] = answer.ByteSize() + len(await stream.read()) + len(await stream.read())
            return sent, await member.top(depth=1)

    sent, top = run(scenario())

    assert {row.prefix: row.bytes_sent for row in top.prefixes if row.writes} == sent
    assert top.clients[0].bytes_sent >= sum(sent.values())
