"""Only the change of state may stop a member: log lines, metrics, signatures and single answers fail by themselves."""

import asyncio
import logging
from contextlib import asynccontextmanager

import pytest

from etcdkit.api.v3.interceptors import slow_calls
from etcdkit.base.errors import INTERNAL, EtcdError, LeaseNotFound
from etcdkit.base.invariant import InvariantError
from etcdkit.base.log import silent_logger
from etcdkit.base.loop.isolation import isolated
from etcdkit.embed.etcd import Etcd
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.server.membership import log_messages
from etcdkit.server.requests import slow_reads
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.auth.jwt_tokens import JwtTokens
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request import redacted_text
from etcdkit.state.v2store.requests import RequestV2
from tests.support.event_loop import run, until
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.embed.embedded import PUT, RANGE, channel_to, config_in, put


def broken(*arguments, **keywords):
    raise ZeroDivisionError("planted")


@asynccontextmanager
async def surviving(directory, log=None, **settings):
    """Yield a member, a channel to it and the reported failures. Afterwards it must still take a put."""
    reports = []
    asyncio.get_running_loop().set_exception_handler(lambda loop, context: reports.append(context["message"]))
    etcd = Etcd(config_in(directory, **settings), log or silent_logger())
    await etcd.start()
    try:
        async with channel_to(etcd.client_endpoints[0]) as channel:
            yield etcd, channel, reports
            assert (await put(channel, b"afterwards")).header.revision > 1
        assert not etcd.server.fatal.done()
    finally:
        await etcd.stop()


def test_a_broken_invariant_is_not_isolated():
    with pytest.raises(InvariantError), isolated("work"):
        raise InvariantError("the state is wrong")


def test_the_log_line_about_a_failed_put(tmp_path, monkeypatch):
    async def scenario():
        async with surviving(tmp_path) as (_, channel, reports):
            monkeypatch.setattr(redacted_text, "_fields", broken)
            with pytest.raises(EtcdError, match=LeaseNotFound.text):
                await channel.unary(PUT, rpc.PutRequest(key=b"a", lease=9).SerializeToString(), PATIENCE_SECONDS)
            assert reports == ["the metric or log line about an entry failed"]

    run(scenario())


def test_the_log_lines_about_slow_requests(tmp_path, monkeypatch):
    monkeypatch.setattr(slow_reads, "describe_request", broken)
    monkeypatch.setattr(slow_calls, "stats_of", broken)
    all_are_slow = {"warning_apply_duration_seconds": 1e-9, "warning_unary_request_duration_seconds": 1e-9}

    async def scenario():
        async with surviving(tmp_path, **all_are_slow) as (_, channel, reports):
            await put(channel, b"a")
            answer = await channel.unary(RANGE, rpc.RangeRequest(key=b"a").SerializeToString(), PATIENCE_SECONDS)
            await channel.unary(b"/etcdserverpb.Maintenance/HashKV", b"", PATIENCE_SECONDS)
            assert rpc.RangeResponse.FromString(answer).count == 1
            assert set(reports) == {"the log line about a slow read failed", "the log line about a slow call failed"}

    run(scenario())


def test_the_log_lines_about_members_and_versions(tmp_path, monkeypatch):
    monkeypatch.setattr(log_messages, "parse_version", broken)

    async def scenario():
        async with surviving(tmp_path) as (etcd, _, reports):
            monkeypatch.setattr(log_messages, "log_info", broken)
            await etcd.server.cluster.reconfiguration.add_member(["http://127.0.0.1:1"], is_learner=True)
            assert (len(etcd.server.membership.get_members()), etcd.server.membership.version) == (2, "3.5.0")
            assert set(reports) == {
                "the log line about the cluster version failed",
                "the log line about a change of members failed",
            }

    run(scenario())


def test_the_log_handler_of_a_host(tmp_path, capsys):
    log = logging.getLogger("host.with.a.broken.filter")
    log.setLevel(logging.INFO)
    log.addFilter(broken)

    async def scenario():
        async with surviving(tmp_path, log):
            assert "ZeroDivisionError: planted" in capsys.readouterr().err

    run(scenario())


def test_metrics(tmp_path):
    class BrokenHistogram:
        observe = broken

    async def scenario():
        async with surviving(tmp_path) as (etcd, _, reports):
            server = etcd.server
            server.metrics.lease_ttl_total = BrokenHistogram()
            server.metrics.pause_duration_seconds[("work",)] = BrokenHistogram()
            await server.service.call(kinds.LEASE_GRANT, rpc.LeaseGrantRequest(ID=7, TTL=60))
            server.raft_loop.guard(lambda: server.on_pause("work", 1e6))
            assert server.state.lessor.exists(7)
            assert reports == ["the metric of leases failed", "the report of a pause failed"]

    run(scenario())


def test_the_signature_of_a_token(tmp_path, monkeypatch):
    (tmp_path / "secret").write_text("secret")

    async def scenario():
        options = f"jwt,sign-method=HS256,priv-key={tmp_path}/secret"
        async with surviving(tmp_path, auth_token=options, bcrypt_cost=4) as (etcd, channel, _):

            async def ask(method, request):
                path = b"/etcdserverpb.Auth/" + method
                return await channel.unary(path, request.SerializeToString(), PATIENCE_SECONDS)

            await ask(b"UserAdd", rpc.AuthUserAddRequest(name=b"root", password=b"pw"))
            await ask(b"UserGrantRole", rpc.AuthUserGrantRoleRequest(user=b"root", role=b"root"))
            await ask(b"AuthEnable", rpc.AuthEnableRequest())
            monkeypatch.setattr(JwtTokens, "_sign", broken)
            with pytest.raises(EtcdError, match="planted"):
                await ask(b"Authenticate", rpc.AuthenticateRequest(name=b"root", password=b"pw"))
            await etcd.server.service.call(kinds.AUTH_DISABLE, rpc.AuthDisableRequest(), etcd.server.auth.own_auth_info)

    run(scenario())


def test_one_answer_among_others(tmp_path):
    async def scenario():
        async with surviving(tmp_path) as (etcd, _, reports):
            calls, answers = [FakeCall(), FakeCall()], []
            calls[0].respond, calls[1].respond = broken, answers.append
            for call in calls:
                call.message = rpc.PutRequest(key=b"a").SerializeToString()
                etcd._services._api.methods[PUT].handler(call)
            await until(lambda: answers)
            assert (calls[0].status, reports) == ((INTERNAL, "ZeroDivisionError: planted"), ["a response failed"])

    run(scenario())


def test_one_watch_among_others(tmp_path):
    async def scenario():
        async with surviving(tmp_path) as (etcd, channel, reports):
            calls = [FakeCall(), FakeCall()]
            request = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"a"))
            for call in calls:
                etcd._services._api.watch.open(call).on_message(request.SerializeToString())
                call.take()
            calls[0].write = broken
            await put(channel, b"a")
            await until(lambda: calls[1].written)
            assert (calls[0].status, reports) == ((INTERNAL, "ZeroDivisionError: planted"), ["a watch response failed"])

    run(scenario())


def test_a_client_that_waits_for_a_v2_key(tmp_path):
    async def scenario():
        async with surviving(tmp_path) as (etcd, _, reports):
            keys = etcd.server.v2_keys
            keys.watch("/1/a", is_recursive=False, is_stream=False, since_index=0).wake = broken
            await keys.call(RequestV2("PUT", "/1/a", "x"), recheck=always_permitted)
            assert reports == ["a response of the v2 API failed"]

    run(scenario())
