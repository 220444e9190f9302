"""Limits for one client. The clock stands still, or the limits are so low that no machine is too slow."""

import asyncio
import json

import pytest

from etcdkit.api.traffic.limits import CLIENTS_MAX, HOLD_SECONDS_MIN, ClientLimits
from etcdkit.api.traffic.visit import Visit
from etcdkit.client.rpc import method
from etcdkit.embed.settings.errors import StartError
from etcdkit.pb import health_pb2, v3lock_pb2
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.event_loop import run
from tests.unit.api.traffic.audited import LOCK, audited, brief
from tests.unit.api.traffic.member import running_member

TOO_MANY = "etcdserver: too many requests"


class StillLoop:
    def __init__(self):
        self.now = 1000.0
        self.timers = []

    def time(self):
        return self.now

    def call_later(self, seconds, callback, *arguments):
        self.timers.append((seconds, lambda: callback(*arguments)))


def make_limits(requests=0, size=0, is_by_user=True, exempt=()):
    loop = StillLoop()
    return loop, ClientLimits(
        loop, requests_per_second=requests, bytes_per_second=size, is_by_user=is_by_user, exempt=exempt
    )


def visit(peer="10.0.0.1:1", user=b"", certificate=b""):
    made = Visit("KV/Put", 0)
    made.peer, made.username, made.certificate = peer, user, certificate
    return made


def admitted(limits, *client, size=1):
    return sum(limits.maybe_admit(visit(*client), size) for _ in range(100))


def test_a_second_at_once_and_then_the_rate():
    loop, limits = make_limits(requests=10)
    assert admitted(limits) == 10
    loop.now += 0.5
    assert admitted(limits) == 5
    loop.now += 3600
    assert admitted(limits) == 10
    assert limits.refused_totals == {"requests": 275, "bytes": 0}


def test_a_request_larger_than_the_limit_passes_and_is_paid_for():
    loop, limits = make_limits(size=1000)
    assert admitted(limits, size=5000) == 1
    loop.now += 3.9
    assert admitted(limits, size=5000) == 0
    loop.now += 0.2
    assert admitted(limits, size=5000) == 1


def test_who_is_one_client():
    _, limits = make_limits(requests=1, exempt=["root", "10.0.0.9"])
    assert [admitted(limits, peer) for peer in ("[::1]:1", "::1:2", "10.0.0.1:1", "::ffff:10.0.0.1:2")] == [1, 0, 1, 0]
    assert [admitted(limits, peer, b"alice") for peer in ("10.0.0.1:1", "10.0.0.2:1")] == [1, 0]
    assert admitted(limits, "10.0.0.1:1", b"", b"certified") == admitted(limits, "10.0.0.3:1", b"10.0.0.1") == 1
    assert admitted(limits, "10.0.0.1:1", b"root") == admitted(limits, "10.0.0.9:1", b"alice") == 100
    _, limits = make_limits(requests=1, is_by_user=False)
    assert [admitted(limits, "10.0.0.1:1", user) for user in (b"alice", b"bob")] == [1, 0]


@pytest.mark.parametrize(
    ("entry", "inside", "outside"),
    [
        ("10.0.0.0/8", "10.1.2.3:1", "11.0.0.1:1"),
        (" 10.0.0.5", "[::ffff:10.0.0.5]:1", "10.0.0.6:1"),
        ("fd00::/8", "[fd12::1]:1", "10.0.0.1:1"),
        ("0:0:0:0:0:0:0:1", "[::1]:1", "[::2]:1"),
        ("unix", "@", "10.0.0.1:1"),
    ],
)
def test_exempt_addresses_and_networks(entry, inside, outside):
    _, limits = make_limits(requests=1, exempt=[entry, ""])
    assert (admitted(limits, inside), admitted(limits, outside)) == (100, 1)


@pytest.mark.parametrize("name", ["system:kube-apiserver", "spiffe://example.org/a", "1.example.org", "1001", "a:b"])
def test_exempt_names_may_have_the_signs_of_addresses(name):
    _, limits = make_limits(requests=1, exempt=[name])
    assert admitted(limits, "10.0.0.1:1", name.encode()) == 100


@pytest.mark.parametrize(
    "entry",
    ["10.0.0.0/33", "10.0.0.1/8", "10.0.0.*", "10.0.0.5:2379", "10.0.0", "10.0.0.1-9", "[::1]", "fd00::/x", "*"],
)
def test_what_only_looks_like_an_address_is_refused(entry):
    with pytest.raises(ValueError, match="does not appear to be|host bits"):
        make_limits(requests=1, exempt=[entry])


def test_a_member_does_not_start_with_an_invalid_exemption(tmp_path):
    async def scenario():
        async with running_member(tmp_path, client_limit_exempt=("10.0.0.0/33",)):
            pytest.fail("it has started")

    with pytest.raises(StartError, match="--client-limit-exempt: '10.0.0.0/33'"):
        run(scenario())


def test_many_clients_take_bounded_memory_and_do_not_free_the_flooder():
    _, limits = make_limits(requests=10)
    admitted(limits)
    for number in range(3 * CLIENTS_MAX):
        assert limits.maybe_admit(visit(f"[::{number:x}]:1"), 1)
    assert len(limits._allowances) <= CLIENTS_MAX
    assert admitted(limits) == 0


def test_refusals_are_held_back_within_deadlines():
    (loop, limits), refused = make_limits(requests=1), []
    limits.hold(loop.now + 0.01, lambda: refused.append("hurried"))
    limits.hold(None, lambda: refused.append("patient"))
    assert refused == []
    assert loop.timers[0][0] < 0.01 and loop.timers[1][0] >= HOLD_SECONDS_MIN
    for _, release in loop.timers:
        release()
    assert refused == ["hurried", "patient"]


def test_all_apis_share_one_limit_and_nothing_is_proposed_above_it(tmp_path):
    async def scenario(member):
        await member.http("PUT", "/v2/keys/t", b"value=1&ttl=600", source="127.0.0.6")
        await member.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(ID=1, TTL=600))
        await member.put(b"a", b"x" * 15_000)
        server = member.etcd.server
        revision, v2_index = server.store.current_revision, server.state.v2store.current_index

        put, read, lock, gateway, v2, page = await asyncio.gather(
            member.error(method.KV_PUT, rpc.PutRequest(key=b"b")),
            member.error(method.KV_RANGE, rpc.RangeRequest(key=b"a")),
            member.error(LOCK, v3lock_pb2.LockRequest(name=b"l", lease=1)),
            member.gateway_put(b"b"),
            member.http("PUT", "/v2/keys/b", b"value=1"),
            member.http("GET", "/v2/members"),
        )

        assert put == read == lock == TOO_MANY
        assert all(status == 429 and TOO_MANY.encode() in body for status, body in (gateway, v2, page))
        assert (server.store.current_revision, server.state.v2store.current_index) == (revision, v2_index)
        reader, writer = await member.send("POST", "/v3/lease/keepalive", b'{"ID":1}')
        await reader.readuntil(b'"TTL":"600"')
        writer.close()
        assert not await member.error(method.KV_RANGE, rpc.RangeRequest(key=b"health"))
        assert not await member.error(method.KV_RANGE, rpc.RangeRequest(key=b"/registry/health"))
        assert not await member.error(b"/etcdserverpb.Maintenance/Alarm", rpc.AlarmRequest())
        assert not await member.error(b"/etcdserverpb.Maintenance/Status", rpc.StatusRequest())
        assert not await member.error(b"/grpc.health.v1.Health/Check", health_pb2.HealthCheckRequest())
        assert (await member.http("GET", "/health"))[0] == 200
        assert (await member.http("PUT", "/v2/keys/t", b"refresh=true&ttl=600"))[0] == 200
        # These only look like a renewal and a health check.
        assert TOO_MANY.encode() in (await member.http("PUT", "/v2/keys/n", b"refresh=true&ttl=9&prevExist=false"))[1]
        assert await member.error(b"/etcdserverpb.Maintenance/Status", rpc.PutRequest(value=b"ballast")) == TOO_MANY
        assert (await member.gateway_put(b"b", source="127.0.0.5"))[0] == 200
        assert b'limited_total{limit="bytes"} 8' in (await member.http("GET", "/metrics"))[1]

    lines = audited(tmp_path, scenario, client_limit_bytes=100)

    assert brief(lines, "result").count(("limited",)) == 8


def test_answers_count_users_are_apart_and_a_lock_is_one_request(tmp_path):
    async def scenario():
        async with running_member(tmp_path, client_limit_bytes=1000, client_limit_exempt=("root",)) as member:
            root, alice = await member.enable_auth()
            await member.put(b"a/large", b"x" * 1_000_000, root)
            await member.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(ID=1, TTL=600), root)
            assert not await member.error(method.KV_RANGE, rpc.RangeRequest(key=b"a/large"), alice)
            assert await member.error(method.KV_RANGE, rpc.RangeRequest(key=b"a/none"), alice) == TOO_MANY
            assert not await member.error(method.KV_RANGE, rpc.RangeRequest(key=b"a/large"), root)
            member.traffic.limits._allowances.clear()
            assert not await member.error(LOCK, v3lock_pb2.LockRequest(name=b"a/" + b"l" * 50_000, lease=1), alice)

    run(scenario())


def test_single_keys_are_served_while_a_list_is_paid_for(tmp_path):
    """As kube-apiserver renews a leader's lease after a large list."""
    everything = rpc.RangeRequest(key=b"/", range_end=b"0")
    renewal = rpc.TxnRequest(
        compare=[{"key": b"/leader"}],
        success=[{"request_put": {"key": b"/leader"}}],
        failure=[{"request_range": {"key": b"/leader"}}],
    )

    async def scenario():
        async with running_member(tmp_path, client_limit_bytes=1000) as member:
            await member.put(b"/large", b"x" * 1_000_000)
            member.traffic.limits._allowances.clear()
            assert not await member.error(method.KV_RANGE, everything)
            return await asyncio.gather(
                member.error(method.KV_RANGE, rpc.RangeRequest(key=b"/leader")),
                member.error(method.KV_TXN, renewal),
                member.error(method.KV_RANGE, everything),
                member.error(method.KV_TXN, rpc.TxnRequest(success=[{"request_range": everything}])),
                member.error(method.KV_PUT, rpc.PutRequest(key=b"/large", value=b"x" * 20_000)),
            )

    assert run(scenario()) == ["", "", TOO_MANY, TOO_MANY, TOO_MANY]


@pytest.mark.slow
def test_watches_above_the_limit_are_delayed_in_their_order(tmp_path):
    async def scenario():
        async with running_member(tmp_path, client_limit_requests=20) as member:
            stream = await member.channel.stream(method.WATCH_PATH)
            for number in range(1, 41):
                create = rpc.WatchCreateRequest(key=b"k", watch_id=number)
                await stream.write(rpc.WatchRequest(create_request=create).SerializeToString())
            answers = [rpc.WatchResponse.FromString(await stream.read()) for _ in range(40)]
            assert [(it.watch_id, it.canceled) for it in answers] == [(number, False) for number in range(1, 41)]
            await member.gateway_put(b"k", source="127.0.0.5")
            events = [rpc.WatchResponse.FromString(await stream.read()) for _ in range(40)]
            assert sorted(it.watch_id for it in events if it.events) == list(range(1, 41))

    run(scenario())


def test_the_dashboard_waits_for_the_limits(tmp_path):
    async def scenario():
        async with running_member(tmp_path, client_limit_requests=5) as member:
            for number in range(8):
                await member.gateway_put(b"k%d" % number, source=f"127.0.1.{number + 1}")
            ask = ("POST", "/dashboard/api/count", b'{"prefix":"aw=="}', "X-Etcd-Dashboard: 1\r\n")
            return await asyncio.gather(*[member.http(*ask) for _ in range(8)])

    assert [(status, json.loads(body)["count"]) for status, body in run(scenario())] == [(200, 8)] * 8


def test_a_read_that_waits_for_room_on_its_connection_counts_once(tmp_path):
    """Above 16 MiB of unread answers, the transport puts reads aside and calls their handler again later."""

    async def scenario():
        async with running_member(tmp_path, client_limit_requests=32) as member:
            await member.put(b"/large/1", b"x" * 1_000_000)
            reads = [member.error(method.KV_RANGE, rpc.RangeRequest(key=b"/large/1")) for _ in range(30)]
            assert not any(await asyncio.gather(*reads))
            return await member.top()

    assert [(row.requests, row.writes) for row in run(scenario()).prefixes] == [(31, 1)]
