"""Every kind of stream, by every way into a member, while its user loses access in every way, or keeps it."""

import asyncio
import base64
import json
import subprocess
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, closing
from functools import partial
from unittest.mock import patch

import pytest

from etcdkit.api.dashboard.operations import STREAMS
from etcdkit.api.v3 import range_stream
from etcdkit.base.errors import INVALID_ARGUMENT, OK, PERMISSION_DENIED, UNAUTHENTICATED, UNAVAILABLE
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.rpc_table import BIDI_STREAM, RPC_BY_NAME, UNARY, WAITING
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from tests.support.event_loop import run
from tests.support.harness import clean_environment, free_port
from tests.support.ours import ours_binary
from tests.support.patience import until
from tests.unit.api import stream_clients as ways
from tests.unit.api.v2.users import basic
from tests.unit.api.waiting_worlds import NEW, OLD, V2World, V3World, open_world

pytestmark = pytest.mark.slow(order=5)

SECRET = b"LATER-SECRET"
RANGE = {"key": b"s", "range_end": b"t"}
# How a stream may end when its access is withdrawn.
WITHDRAWN = {UNAVAILABLE}
REFUSED = {INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED}  # its next step is a request, and gets etcd's error
COMPLETE = {OK}  # its content was decided before
# What it does while the access lasts.
FOLLOWS, WAITS, COMPLETES = "gets each later value once", "stays open", "ends without an error"

RPCS = {
    "Watch/Watch": ({"create_request": RANGE}, WITHDRAWN, FOLLOWS),
    "Election/Observe": ({"name": b"s"}, WITHDRAWN, FOLLOWS),
    "Election/Campaign": ({"name": b"s", "lease": 8}, WITHDRAWN, WAITS),
    "Lock/Lock": ({"name": b"s", "lease": 8}, WITHDRAWN, WAITS),
    "KV/RangeStream": (RANGE, WITHDRAWN, COMPLETES),
    "Lease/LeaseKeepAlive": ({"ID": 7}, REFUSED, WAITS),
    "Maintenance/Snapshot": ({}, COMPLETE, COMPLETES),
}
# These need no permission, or are answered at once.
UNGUARDED_RPCS = {"Health/Watch", "Lock/Unlock", "Election/Proclaim", "Election/Leader", "Election/Resign"}
PREFIX = {"prefix": base64.b64encode(b"s").decode()}
DASHBOARD = {
    "watch": (PREFIX, WITHDRAWN, FOLLOWS),
    "export": (PREFIX, REFUSED, COMPLETES),
    "usage": (PREFIX, REFUSED, COMPLETES),
    "snapshot": ({}, COMPLETE, COMPLETES),
}
V2_WAITS = ("wait=true", "wait=true&stream=true")


def grant(kind, **keys):
    request = pb.AuthRoleGrantPermissionRequest(name=b"r", perm={"permType": kind, **keys})
    return kinds.AUTH_ROLE_GRANT_PERMISSION, request


def v2_user(password=OLD, roles=("r",)):
    return "PUT", "/2/users/u", json.dumps({"user": "u", "password": password.decode(), "roles": roles})


def v2_role(read, write):
    return "PUT", "/2/roles/r", json.dumps({"role": "r", "permissions": {"kv": {"read": read, "write": write}}})


REVOKE = (kinds.AUTH_ROLE_REVOKE_PERMISSION, pb.AuthRoleRevokePermissionRequest(role=b"r", **RANGE))
PASSWORD = pb.AuthUserChangePasswordRequest(name=b"u", hashedPassword=base64.b64encode(NEW))
# Each change in the v3 and in the v2 API.
LOSSES = {
    "auth enable": ((kinds.AUTH_ENABLE, pb.AuthEnableRequest()), ("PUT", "/2/enabled", "true")),
    "deleted user": ((kinds.AUTH_USER_DELETE, pb.AuthUserDeleteRequest(name=b"u")), ("DELETE", "/2/users/u")),
    "new password": ((kinds.AUTH_USER_CHANGE_PASSWORD, PASSWORD), v2_user(password=NEW)),
    "revoked role": (
        (kinds.AUTH_USER_REVOKE_ROLE, pb.AuthUserRevokeRoleRequest(name=b"u", role=b"r")),
        v2_user(roles=()),
    ),
    "deleted role": ((kinds.AUTH_ROLE_DELETE, pb.AuthRoleDeleteRequest(role=b"r")), ("DELETE", "/2/roles/r")),
    "revoked permission": (REVOKE, v2_role([], [])),
    "narrowed permission": (grant("WRITE", **RANGE), v2_role([], ["/*"])),
}
HARMLESS = {
    "another permission": (grant("READ", key=b"x"), v2_role(["/*", "/x"], [])),
    "another user": ((kinds.AUTH_USER_DELETE, pb.AuthUserDeleteRequest(name=b"other")), ("DELETE", "/2/users/ops")),
    "auth disable": ((kinds.AUTH_DISABLE, pb.AuthDisableRequest()), ("PUT", "/2/enabled", "false")),
}


def test_each_streaming_route_has_a_row():
    """The gateway, WebSockets and the proxy get their rows from those of gRPC."""
    assert {name for name, spec in RPC_BY_NAME.items() if spec.form != UNARY} == RPCS.keys() | UNGUARDED_RPCS
    assert STREAMS.keys() == DASHBOARD.keys()


class Member:
    """A member with the user `u`, who may use the keys that begin with `s`, and a client for each row."""

    def __init__(self, world, address, proxy):
        self.v3, self.v2 = world, V2World(world.server, world.services, world.channel)
        self.address, self.proxy = address, proxy
        self.rows = {}  # client, ends, behaviour
        self.token = self.root_token = ""
        self.v2_login = {}
        self.may_go_on = asyncio.Event()
        self._last_lease = 100

    async def prepare(self):
        apply = self.v3.apply
        for name in (b"u", b"other"):
            await apply(kinds.AUTH_USER_ADD, pb.AuthUserAddRequest(name=name, hashedPassword=base64.b64encode(OLD)))
        await apply(kinds.AUTH_ROLE_ADD, pb.AuthRoleAddRequest(name=b"r"))
        await apply(*grant("READWRITE", **RANGE))
        await apply(kinds.AUTH_USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=b"u", role=b"r"))
        await apply(kinds.DELETE_RANGE, pb.DeleteRangeRequest(key=b"first/key"))
        await apply(kinds.PUT, pb.PutRequest(key=b"s/leader", lease=7))
        # Enough for several pages, slices and messages.
        puts = [pb.PutRequest(key=b"s:%d" % number, value=bytes(600)) for number in range(3000)]
        await asyncio.gather(*(apply(kinds.PUT, put) for put in puts))
        await self.v2.prepare()
        await self.v2.write(*v2_role(["/*"], ["/*"]))
        await self.v2.write(*v2_user())

    async def log_in(self):
        await self.change(LOSSES["auth enable"])
        self.token, self.root_token = await self._get_token(b"u"), await self._get_token(b"ops")
        self.v2_login = basic("u", "old")

    async def _get_token(self, name):
        request = pb.AuthenticateRequest(name=name, password=b"old").SerializeToString()
        answer = await self.v3.channel.unary(RPC_BY_NAME["Auth/Authenticate"].path, request)
        return pb.AuthenticateResponse.FromString(answer).token.decode()

    async def change(self, change, *later):
        """The later writes are in the same batch of the log."""
        await asyncio.gather(self.v3.apply(*change[0]), self.v2.write(*change[1]), *later)

    async def change_and_write_secret(self, change):
        put = pb.PutRequest(key=b"s/leader", value=SECRET, lease=7)
        server = self.v3.server
        root = server.auth.own_auth_info or AuthInfo(b"root", server.auth.revision)
        later_root = AuthInfo(root.username, root.revision + 1)
        await self.change(
            change, server.service.call(kinds.PUT, put, later_root), self.v2.write("PUT", "/1/a", SECRET.decode())
        )
        self.may_go_on.set()
        for client, _, _ in self.rows.values():
            client.again.set()

    async def open_streams(self):
        for name in RPCS:
            spec = RPC_BY_NAME[name]
            await self._open_rpc("grpc", ways.read_grpc, self.address, name)
            if name != "KV/RangeStream":  # the proxy does not serve it
                await self._open_rpc("proxy", ways.read_grpc, self.proxy, name)
            if spec.gateway and spec.service != "Lease":  # a keep-alive ends with its request's body
                await self._open_rpc("gateway", ways.read_gateway, self.address, name)
            if spec.form == BIDI_STREAM:
                await self._open_rpc("websocket", ways.read_websocket, self.address, name)
        for name, (fields, *expected) in DASHBOARD.items():
            token = self.root_token if name == "snapshot" else self.token
            fields = {**fields, "member": f"{self.v3.server.member_id:x}"}
            await self._open(f"dashboard {name}", expected, ways.read_dashboard, self.address, token, name, fields)
        await self._open_sliced_read()
        for query in V2_WAITS:
            line = f"GET /v2/keys/a?{query}"
            await self._open(f"v2 {query}", (COMPLETE, FOLLOWS), ways.read_http, self.address, line, self.v2_login)

    async def _open_sliced_read(self):
        sliced, spec = self.v3.server.reads._sliced, RPC_BY_NAME["KV/Range"]
        call_soon, held = sliced._call_soon, []
        with patch.object(sliced, "_call_soon", lambda *step: held.append(step)):
            client = ways.StreamClient(ways.read_grpc, self.address, self.token, spec, pb.RangeRequest(**RANGE))
            await until(lambda: held)
        self.rows["sliced read"] = client, REFUSED, COMPLETES
        asyncio.ensure_future(self.hold()).add_done_callback(lambda _: call_soon(*held[0]))

    async def _open_rpc(self, way, read, address, name):
        (fields, *expected), spec, server = RPCS[name], RPC_BY_NAME[name], self.v3.server
        token = self.root_token if name == "Maintenance/Snapshot" else self.token
        if spec.form != WAITING:
            await self._open(f"{way} {name}", expected, read, address, token, spec, ways.make_request(spec, fields))
            return
        self._last_lease += 1
        await self.v3.apply(kinds.LEASE_GRANT, pb.LeaseGrantRequest(ID=self._last_lease, TTL=600))
        request, watchers = ways.make_request(spec, fields | {"lease": self._last_lease}), server.watches.watcher_count
        self.rows[f"{way} {name}"] = ways.StreamClient(read, address, token, spec, request), *expected
        await until(lambda: server.watches.watcher_count > watchers)

    async def _open(self, row, expected, read, *arguments):
        client = ways.StreamClient(read, *arguments)
        self.rows[row] = client, *expected
        await until(lambda: any(client.pieces) or (client.pieces and row.startswith("v2")) or client.task.done())
        assert client.code == OK, row

    async def hold(self, *arguments):
        await self.may_go_on.wait()

    async def hold_after_first(self, stream, calls, fields):
        async with aclosing(stream(calls, fields)) as pieces:
            async for piece in pieces:
                yield piece
                await self.hold()


@asynccontextmanager
async def running_proxy(directory, endpoint):
    address, log = f"127.0.0.1:{free_port()}", directory / "proxy.log"
    command = [ours_binary("etcd"), "grpc-proxy", "start", f"--endpoints={endpoint}", f"--listen-addr={address}"]
    with log.open("w") as output, subprocess.Popen(command, stderr=output, env=clean_environment()) as proxy:
        try:
            await until(lambda: "started gRPC proxy" in log.read_text() or proxy.poll() is not None)
            yield address
        finally:
            proxy.kill()
    assert "Traceback" not in log.read_text()


@asynccontextmanager
async def open_member(directory, *, is_enabled, **settings):
    async with AsyncExitStack() as stack:
        world = await stack.enter_async_context(open_world(directory, V3World, is_enabled=False, **settings))
        port = await asyncio.get_running_loop().create_server(world.services.muxes[0].connection, "127.0.0.1", 0)
        stack.enter_context(closing(port))
        address = f"127.0.0.1:{port.sockets[0].getsockname()[1]}"
        member = Member(world, address, await stack.enter_async_context(running_proxy(directory, address)))
        # Reads that would be over at once wait for the change.
        stack.enter_context(patch.object(range_stream, "wait_for_turn", member.hold))
        held = {name: partial(member.hold_after_first, stream) for name, stream in STREAMS.items()}
        stack.enter_context(patch("etcdkit.api.dashboard.app.STREAMS", held))
        await member.prepare()
        if is_enabled:
            await member.log_in()
        try:
            await member.open_streams()
            yield member
        finally:
            tasks = [client.task for client, _, _ in member.rows.values()]
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)


def token_settings(directory, token):
    (directory / "key").write_text("k" * 32)
    return {"auth_token": f"jwt,sign-method=HS256,priv-key={directory}/key"} if token == "jwt" else {}


@pytest.mark.parametrize(
    ("loss", "token"), [*((loss, "simple") for loss in LOSSES), ("new password", "jwt"), ("new password", "expired")]
)
def test_a_stream_ends_when_its_access_is_withdrawn(tmp_path, loss, token):
    async def scenario():
        settings = token_settings(tmp_path, token)
        async with open_member(tmp_path, is_enabled=loss != "auth enable", **settings) as member:
            if token == "expired":
                member.v3.server.auth.tokens.clear()
            await member.change_and_write_secret(LOSSES[loss])
            for row, (client, codes, _) in member.rows.items():
                if loss == "narrowed permission" and "KeepAlive" in row:
                    continue  # it needs only the permission to write
                await until(lambda client=client: client.task.done() or client.count(SECRET))
                assert client.count(SECRET) == 0, row
                client.task.result()
                assert client.code in codes, row
            assert len(member.v3.server.auth.open_streams) == 0

    run(scenario())


@pytest.mark.parametrize(("change", "token"), [*((each, "simple") for each in HARMLESS), ("another permission", "jwt")])
def test_a_stream_goes_on_while_its_access_lasts(tmp_path, change, token):
    async def scenario():
        async with open_member(tmp_path, is_enabled=True, **token_settings(tmp_path, token)) as member:
            server = member.v3.server
            server.auth.tokens.clear()  # as if they had expired; a JWT is too old for keys after any change
            await member.change_and_write_secret(HARMLESS[change])
            for row, (client, codes, behaviour) in member.rows.items():
                if codes is REFUSED and change != "auth disable":
                    continue  # each of its requests needs a valid token
                if behaviour == FOLLOWS:
                    await until(lambda client=client: client.task.done() or client.count(SECRET))
                elif behaviour == COMPLETES:
                    await client.task
                await member.v3.channel.unary(RPC_BY_NAME["Health/Check"].path, b"")
                assert (client.code, client.count(SECRET)) == (OK, int(behaviour == FOLLOWS)), row
                assert behaviour != WAITS or not client.task.done(), row
        await until(lambda: len(server.auth.open_streams) == 0)

    run(scenario())
