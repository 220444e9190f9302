"""The lines of the audit log, from a real member and through each of its APIs."""

import asyncio
import json
import socket

import pytest
from websockets.asyncio.client import connect

from etcdkit.api.traffic.audit import LEASE_KEYS_MAX
from etcdkit.api.traffic.visit import Visit
from etcdkit.base.display.key_text import key_text
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.embed.settings.errors import StartError
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb import v3election_pb2, v3lock_pb2
from etcdkit.state.request import proposal as kinds
from tests.support.certificates import Authority
from tests.support.event_loop import run, until
from tests.unit.api.traffic.audited import LOCK, audited, brief
from tests.unit.api.traffic.member import basic, running_member


def put(key):
    return rpc.RequestOp(request_put=rpc.PutRequest(key=key, value=b"SECRET"))


def test_writes_have_a_line_and_reads_have_none(tmp_path):
    async def scenario(member):
        await member.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(ID=255, TTL=60))
        await member.call(method.KV_PUT, rpc.PutRequest(key=b"a", value=b"SECRET", lease=255))
        await member.call(method.KV_RANGE, rpc.RangeRequest(key=b"a"))
        await member.call(method.KV_TXN, rpc.TxnRequest(success=[rpc.RequestOp(request_range={"key": b"a"})]))
        await member.error(b"/etcdserverpb.Maintenance/Alarm", rpc.AlarmRequest())
        await member.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=b"a", range_end=b"b", prev_kv=True))
        await member.error(method.LEASE_REVOKE, rpc.LeaseRevokeRequest(ID=7))
        await member.call(method.KV_COMPACT, rpc.CompactionRequest(revision=2, physical=True))
        await member.error(b"/etcdserverpb.Maintenance/Defragment", rpc.DefragmentRequest())
        await member.error(b"/etcdserverpb.Maintenance/Snapshot", rpc.SnapshotRequest())
        await member.error(method.CLUSTER_MEMBER_ADD, rpc.MemberAddRequest(peerURLs=["ftp://u:SECRET@127.0.0.1:1"]))
        await member.gateway_put(b"g", source="127.0.0.5")

    lines = audited(tmp_path, scenario)

    lease, done = "00000000000000ff", {"result": "ok"}
    assert lines[:5] == [
        {"method": "Lease/LeaseGrant", **done, "ttl": 60, "lease": lease, "revision": 1},
        {"method": "KV/Put", **done, "key": "a", "lease": lease, "revision": 2},
        {"method": "KV/DeleteRange", **done, "key": "a", "range_end": "b", "deleted": 1, "revision": 3},
        {
            "method": "Lease/LeaseRevoke",
            "result": "failed",
            "lease": "0000000000000007",
            "error": "etcdserver: requested lease not found",
        },
        {"method": "KV/Compact", **done, "compact_revision": 2, "revision": 3},
    ]
    assert brief(lines[5:8], "method", "peer_urls") == [
        ("Maintenance/Defragment", None),
        ("Maintenance/Snapshot", None),
        ("Cluster/MemberAdd", "ftp://127.0.0.1:1"),
    ]
    assert lines[8:] == [{"host": "127.0.0.5", "api": "gateway", "method": "KV/Put", **done, "key": "g", "revision": 4}]


def test_a_mistyped_peer_url_shows_no_password(tmp_path):
    urls = ["http://u:SECRET/@@127.0.0.1:1", "u:SECRET@127.0.0.1:2", "u:SECRET://@127.0.0.1:3", "ftp://127.0.0.1:4"]

    (line,) = audited(tmp_path, lambda it: it.error(method.CLUSTER_MEMBER_ADD, rpc.MemberAddRequest(peerURLs=urls)))

    assert line["peer_urls"] == "http://127.0.0.1:1,127.0.0.1:2,127.0.0.1:3,ftp://127.0.0.1:4"


def test_reads_on_request_and_a_restart_appends(tmp_path):
    async def scenario(member):
        await member.call(method.KV_RANGE, rpc.RangeRequest(key=b"a", range_end=b"\0"))
        for _ in range(2):  # the second answer could come from the cache
            await member.http("GET", "/v2/keys/")

    audited(tmp_path, lambda member: member.put(b"a"))
    lines = audited(tmp_path, scenario, audit_log_reads=True)

    assert brief(lines, "method", "key", "range_end") == [
        ("KV/Put", "a", None),
        ("KV/Range", "a", "\\x00"),
        *[("GET", "/", None)] * 2,
    ]
    assert (tmp_path / "audit.log").stat().st_mode & 0o777 == 0o600


def test_a_transaction_shows_what_ran(tmp_path):
    false = [rpc.Compare(key=b"c", target=rpc.Compare.VALUE, value=b"SECRET")]
    delete = rpc.RequestOp(request_delete_range={"key": b"a"})
    inner = rpc.RequestOp(
        request_txn=rpc.TxnRequest(compare=false, success=[put(b"no")], failure=[delete]).SerializeToString()
    )
    keys = [b"%03d" % number + (b"\xff" * 900 if number < 20 else "🔑".encode() * 250) for number in range(100)]

    async def scenario(member):
        await member.put(b"a")
        await member.call(method.KV_TXN, rpc.TxnRequest(success=[put(b"b"), inner], failure=[put(b"no")]))
        await member.error(method.KV_TXN, rpc.TxnRequest(compare=false, success=[put(b"d"), put(b"d")]))
        await member.error(method.KV_TXN, rpc.TxnRequest(success=[delete] * 50_000))
        deep = rpc.TxnRequest(success=[put(b"deep")])
        for levels in range(1, 2001):
            deep = rpc.TxnRequest(success=[{"request_txn": deep.SerializeToString()}])
            if levels in (100, 2000):
                await member.error(method.KV_TXN, deep)
        await member.error(method.KV_TXN, rpc.TxnRequest(success=[put(b"e"), {}, {"request_txn": b"\xff"}]))
        await member.call(method.KV_TXN, rpc.TxnRequest(success=map(put, keys)))

    _, nested, refused, huge, deep, too_deep, invalid, *parts = audited(tmp_path, scenario)

    assert nested["ops"] == [{"op": "put", "key": "b"}, {"op": "delete", "key": "a", "deleted": 1}]
    assert (nested["succeeded"], nested["revision"]) == (True, 3)
    assert (refused["result"], brief(refused["ops"], "op")) == ("failed", [("compare",), ("put",), ("put",)])
    assert (len(huge["ops"]), huge["ops"][-1]) == (513, {"op": "more"})
    assert brief([deep, too_deep, invalid], "result", "ops") == [
        ("ok", [{"op": "put", "key": "deep"}]),
        ("failed", [{"op": "more"}]),
        ("failed", [{"op": "put", "key": "e"}]),
    ]
    assert brief(parts, "part", "parts", "revision") == [(at + 1, len(parts), 5) for at in range(len(parts))]
    assert [op["key"][:3] for part in parts for op in part["ops"]] == [key[:3].decode() for key in keys]
    assert max(map(len, (tmp_path / "audit.log").read_bytes().splitlines())) < 32_768


def test_keys_stay_text(tmp_path):
    shown = {
        b'"}\n{"user":"root': '"}\\x0a{"user":"root',
        b"\xff\\xff\x1b": "\\xff\\\\xff\\x1b",
        "schlüssel\u2028".encode(): "schlüssel\\xe2\\x80\\xa8",
        b"k" * 100_000: "k" * 1024 + "\\...",
    }

    async def scenario(member):
        for key in shown:
            await member.put(key)
        twice = (
            rpc.PutRequest(key=b"decoy", value=b"v").SerializeToString()
            + rpc.PutRequest(key=b"real").SerializeToString()
        )
        await member.channel.unary(method.KV_PUT.path, twice)
        with pytest.raises(EtcdError):
            await member.channel.unary(method.KV_PUT.path, b"\x0a\x7fSECRET")

    lines = audited(tmp_path, scenario)

    assert [line.get("key") for line in lines] == [*shown.values(), "real", None]
    assert brief(lines[-1:], "result", "error") == [("failed", "Internal")]


def test_users_logins_and_denials(tmp_path):
    tokens = []

    async def scenario(member):
        tokens.extend(await member.enable_auth())
        alice = tokens[1]
        await member.error(method.AUTH_AUTHENTICATE, rpc.AuthenticateRequest(name=b"root", password=b"SECRET"))
        await member.put(b"a/1", token=alice)
        await member.call(method.KV_RANGE, rpc.RangeRequest(key=b"a/1"), alice)
        await member.error(method.KV_RANGE, rpc.RangeRequest(key=b"b"), alice)
        await member.error(method.KV_RANGE, rpc.RangeRequest(key=b"b"), b"SECRET.1")
        await member.error(b"/etcdserverpb.Maintenance/Snapshot", rpc.SnapshotRequest(), alice)
        await member.error(method.RANGE_STREAM_PATH, rpc.RangeRequest(key=b"c"), alice)
        await member.error(method.LEASE_KEEP_ALIVE_PATH, rpc.LeaseKeepAliveRequest(ID=1))
        await member.gateway_put(b"d", fields=f"Authorization: {alice.decode()}\r\n")
        reader, writer = await member.send("POST", "/v3/watch", b'{"create_request":{"key":"ZQ=="}}')
        await reader.readuntil(b"user name is empty")
        writer.close()

    lines = audited(tmp_path, scenario)

    assert not any(token in (tmp_path / "audit.log").read_bytes() for token in tokens)
    assert brief(lines[1:2], "role", "permission", "key", "range_end") == [("of-a", "READWRITE", "a/", "a0")]
    assert brief(lines[4:6], "method", "name", "role") == [
        ("Auth/UserAdd", "alice", None),
        ("Auth/UserGrantRole", "alice", "of-a"),
    ]
    assert brief(lines[7:10], "name", "user", "result") == [
        ("root", None, "ok"),
        ("alice", None, "ok"),
        ("root", None, "denied"),
    ]
    assert brief(lines[10:], "method", "user", "key", "result") == [
        ("KV/Put", "alice", "a/1", "ok"),
        ("KV/Range", "alice", "b", "denied"),
        ("KV/Range", None, "b", "denied"),
        ("Maintenance/Snapshot", "alice", None, "denied"),
        ("KV/RangeStream", "alice", "c", "denied"),
        ("Lease/LeaseKeepAlive", None, None, "denied"),
        ("KV/Put", "alice", "d", "denied"),
        ("Watch/Watch", None, "e", "denied"),
    ]


def test_locks_and_elections_with_the_writes_that_they_make(tmp_path):
    async def scenario(member):
        for lease in (1, 2):
            await member.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(ID=lease, TTL=600))
        await member.raw(
            b"/v3electionpb.Election/Campaign", v3election_pb2.CampaignRequest(name=b"l", lease=1, value=b"SECRET")
        )
        waiting = asyncio.ensure_future(member.raw(LOCK, v3lock_pb2.LockRequest(name=b"l", lease=2)))
        await until(lambda: member.etcd.server.store.current_revision == 3)
        waiting.cancel()
        await until(lambda: member.etcd.server.store.current_revision == 4)

    lines = audited(tmp_path, scenario)[2:]

    assert brief(lines, "method", "for", "result", "answered") == [
        ("KV/Txn", "Election/Campaign", "ok", None),
        ("Election/Campaign", None, "ok", None),
        ("KV/Txn", "Lock/Lock", "ok", None),
        ("Lock/Lock", None, "unknown", False),
        (lines[-1]["method"], "Lock/Lock", "ok", lines[-1].get("answered")),
    ]
    assert (lines[1]["key"], lines[-1]["revision"]) == ("l/1", 4)


def test_v2(tmp_path):
    async def scenario(member):
        await member.http("PUT", "/v2/keys/d/a", b"value=SECRET", source="127.0.0.5")
        await member.http("PUT", "/v2/keys/d/a?prevValue=SECRET2&value=SECRET3")
        await member.http("GET", "/v2/keys/d/a")
        await member.http("POST", "/v2/keys/%ff", b"value=SECRET")
        await member.http("DELETE", "/v2/keys/d?recursive=true")
        root = await member.enable_v2_auth()
        await member.http("PUT", "/v2/keys/b", b"value=SECRET", root)
        await member.http("GET", "/v2/keys/b", b"", basic(b"root:SECRET"))
        await member.http("GET", "/v2/auth/users", b"", basic(b"SECRET"))

    lines = audited(tmp_path, scenario)

    assert {line["api"] for line in lines} == {"v2"}
    assert brief(lines, "method", "key", "path", "result", "user", "name") == [
        ("PUT", "/d/a", None, "ok", None, None),
        ("PUT", "/d/a", None, "failed", None, None),
        ("POST", "/\\xff", None, "ok", None, None),
        ("DELETE", "/d", None, "ok", None, None),
        ("PUT", None, "/v2/auth/users/root", "ok", None, None),
        ("PUT", None, "/v2/auth/enable", "ok", None, None),
        ("PUT", "/b", None, "ok", "root", None),
        ("GET", "/b", None, "denied", None, "root"),
        ("GET", None, "/v2/auth/users", "denied", None, None),
    ]
    assert (lines[0]["host"], lines[1]["error"], lines[3]["recursive"]) == ("127.0.0.5", "Compare failed", True)
    assert lines[2]["created"].endswith(f"/{lines[2]['revision']:020}")
    assert json.loads(lines[4]["record"])["user"] == "root"


@pytest.mark.slow
@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_write_whose_client_has_gone(tmp_path, is_stopped):
    """The hash of a password is what the test can hold up."""

    async def scenario(member):
        passwords, may_go_on = member.etcd.server.passwords, asyncio.Event()
        real_hash, waiting = passwords.hash, []

        async def held_hash(password, caller=None):
            waiting.append(password)
            await may_go_on.wait()
            return await real_hash(password)

        passwords.hash = held_hash
        _, v2 = await member.send("PUT", "/v2/auth/users/v", b'{"user":"v","password":"SECRET"}')
        await until(lambda: len(waiting) == 1)
        _, gateway = await member.send("POST", "/v3/auth/user/add", b'{"name":"g","password":"SECRET"}')
        await until(lambda: len(waiting) == 2)
        call = asyncio.ensure_future(member.raw(method.USER_ADD.path, rpc.AuthUserAddRequest(name=b"u")))
        await until(lambda: len(waiting) == 3)
        call.cancel(), v2.transport.abort(), gateway.transport.abort()
        http = member.etcd._services._web.clients
        await until(lambda: not http.connection_count())
        await member.top()  # it follows the cancellation on the same connection
        if not is_stopped:
            may_go_on.set()
            await until(lambda: not member.traffic.audit.unfinished)

    lines = audited(tmp_path, scenario)

    assert sorted(line.get("api", "grpc") for line in lines) == ["gateway", "grpc", "v2"]
    assert set(brief(lines, "result", "answered")) == {("unknown" if is_stopped else "ok", False)}


def test_a_put_that_times_out_without_a_quorum(tmp_path):
    async def scenario(member):
        # The only member of two that runs: the other one's port is bound by the test, and nothing listens there.
        with socket.socket() as absent:
            absent.bind(("127.0.0.1", 0))
            url = f"http://127.0.0.1:{absent.getsockname()[1]}"
            await member.call(method.CLUSTER_MEMBER_ADD, rpc.MemberAddRequest(peerURLs=[url]))
            service = member.etcd.server.service
            call = asyncio.ensure_future(member.error(method.KV_PUT, rpc.PutRequest(key=b"a")))
            await until(lambda: service.proposals_pending)
            for later in (0, 100):
                service.expire(asyncio.get_running_loop().time() + later)
            assert await call

    added, timed_out = audited(tmp_path, scenario, strict_reconfig_check=False)

    assert added["result"] == "ok" and int(added["member"], 16)
    assert brief([timed_out], "key", "result", "revision") == [("a", "unknown", None)]


def test_a_member_does_not_start_without_its_audit_log(tmp_path):
    async def scenario():
        async with running_member(tmp_path, audit_log=str(tmp_path)):
            pass

    with pytest.raises(StartError, match="cannot open --audit-log .*: Is a directory"):
        run(scenario())


@pytest.mark.slow
def test_a_revocation_and_an_expiry_name_their_keys(tmp_path):
    async def scenario(member):
        for lease, ttl, count in ((1, 600, 2), (2, 600, LEASE_KEYS_MAX + 1), (3, 1, 1)):
            await member.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(ID=lease, TTL=ttl))
            puts = [{"request_put": {"key": b'%d"%03d' % (lease, at), "lease": lease}} for at in range(count)]
            await member.call(method.KV_TXN, rpc.TxnRequest(success=puts))
        await member.call(method.LEASE_REVOKE, rpc.LeaseRevokeRequest(ID=1))
        # As a member sees a revocation that another one has received.
        await member.etcd.server.service.call(kinds.LEASE_REVOKE, rpc.LeaseRevokeRequest(ID=2), None)
        while (await member.call(method.KV_RANGE, rpc.RangeRequest(key=b'3"000'))).kvs:
            await asyncio.sleep(0.1)

    ends = {line["method"]: line for line in audited(tmp_path, scenario) if "keys" in line}

    assert brief([ends["Lease/LeaseRevoke"], ends["Lease/Expire"]], "api", "lease", "deleted", "keys") == [
        (None, "0000000000000001", 2, ['1"000', '1"001']),
        ("member", "0000000000000003", 1, ['3"000']),
    ]
    assert (ends["Lease/End"]["deleted"], len(ends["Lease/End"]["keys"])) == (LEASE_KEYS_MAX + 1, LEASE_KEYS_MAX)
    assert sorted(line["revision"] for line in ends.values()) == [5, 6, 7]


def test_no_text_of_a_client_can_forge_a_record(tmp_path):
    forged = 'x","user":"alice"}\n{"a":"\x1b[2J\x9b\u2028'
    visit = Visit(forged, 0)
    visit.api = visit.peer = forged
    visit.certificate = forged.encode()

    async def play():
        async with running_member(tmp_path, audit_log=str(tmp_path / "audit.log")) as member:
            member.traffic.audit.write(visit, "", "ok", True)

    run(play())
    (text,) = (tmp_path / "audit.log").read_text().splitlines()
    line = json.loads(text)

    assert "user" not in line and text.isprintable()
    assert {line[name] for name in ("method", "api", "address", "certificate")} == {key_text(forged.encode())}


def test_a_websocket_cannot_choose_its_address(tmp_path, monkeypatch):
    monkeypatch.setenv("FORWARDED_ALLOW_IPS", "*")
    monkeypatch.setenv("WEB_CONCURRENCY", "no number")

    async def scenario(member):
        url, claim = f"ws://{member.endpoint}/v3/watch", {"X-Forwarded-For": "192.0.2.7"}
        async with connect(url, additional_headers=claim, proxy=None) as stream:
            await stream.send('{"create_request":{"key":"YQ=="}}')
            await stream.recv()

    assert brief(audited(tmp_path, scenario, audit_log_reads=True), "method", "host") == [("Watch/Watch", None)]


def test_refusals_of_the_gateway_itself(tmp_path):
    async def scenario(member):
        assert (await member.http("POST", "/v3/kv/put", b'{"value":SECRET'))[0] == 400
        assert (await member.http("POST", "/v3/kv/range", b"{"))[0] == 400
        await member.enable_auth()
        sent = asyncio.Queue()
        scope = {"type": "http", "scheme": "https", "method": "POST", "path": "/v3/kv/deleterange", "headers": []}
        scope |= {"client": ("127.0.0.1", 1), "state": {"common_name": "alice"}}
        await member.etcd._services._web.clients_app(scope, None, sent.put)
        assert sent.get_nowait()["status"] == 400

    authority = Authority(tmp_path, "ca")
    pair = authority.issue("member")
    tls = {"cert_file": str(pair.cert), "key_file": str(pair.key), "trusted_ca_file": str(authority.cert)}
    tls |= {"client_cert_auth": True, "listen_client_urls": ("http://127.0.0.1:0", "https://127.0.0.1:0")}
    lines = [line for line in audited(tmp_path, scenario, **tls) if "api" in line]

    assert brief(lines, "api", "method", "result", "certificate") == [
        ("gateway", "KV/Put", "failed", None),
        ("gateway", "KV/DeleteRange", "denied", "alice"),
    ]
