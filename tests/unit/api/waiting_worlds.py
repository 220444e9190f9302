"""A member, a request of the administrator `ops` for each RPC and v2 route, and the changes that take its access."""

import asyncio
import base64
import json
import re
from contextlib import asynccontextmanager, closing

import bcrypt
from google.protobuf.message_factory import GetMessageClass

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.transport.grpc.channel import Channel
from tests.support.event_loop import until
from tests.support.server.running_server import running_services
from tests.unit.api.v2.asking import JSON, V2Api
from tests.unit.api.v2.users import basic

OLD, NEW = (bcrypt.hashpw(password, bcrypt.gensalt(4)) for password in (b"old", b"new"))
DENIAL = re.compile(
    "user name is empty|invalid auth token|permission denied|authentication failed|auth store is old|was withdrawn"
)
KEY = {"key": b"first/key"}
PUT = {"request_put": {"key": b"other"}}
LEADER = {"leader": {"name": b"x", "key": b"x/7", "rev": 1, "lease": 7}}
LEVEL = pb.TxnRequest(success=[{"request_range": {"key": b"absent"}}] * 50).SerializeToString()
# The fields of each request. A word after the method names a further form of it.
RPCS = {name: {} for name in RPC_BY_NAME} | {
    "KV/Range": KEY,
    "KV/RangeStream": KEY,
    "KV/Put": {"key": b"other"},
    "KV/DeleteRange": {"key": b"other"},
    "KV/Txn": {"success": [PUT]},
    "KV/Txn read": {"success": [{"request_range": KEY}]},
    "KV/Txn long": {"success": [PUT] + [{"request_txn": LEVEL}] * 50},
    "KV/Compact": {"revision": 1},
    "KV/Compact physical": {"revision": 2, "physical": True},
    "Watch/Watch": {"create_request": KEY},
    "Lease/LeaseGrant": {"TTL": 600},
    "Lease/LeaseRevoke": {"ID": 8},
    "Lease/LeaseKeepAlive": {"ID": 7},
    "Lease/LeaseTimeToLive": {"ID": 7, "keys": True},
    "Cluster/MemberAdd": {"peerURLs": ["http://127.0.0.1:23480"]},  # its own, so the member stays alone
    "Cluster/MemberRemove": {"ID": 5},
    "Cluster/MemberUpdate": {"ID": 5, "peerURLs": ["http://127.0.0.1:23480"]},
    "Cluster/MemberPromote": {"ID": 5},
    "Cluster/MemberList": {"linearizable": True},
    "Maintenance/Alarm": {"action": "DEACTIVATE"},
    "Maintenance/Downgrade": {"action": "ENABLE", "version": "3.0"},
    "Maintenance/Downgrade cancel": {"action": "CANCEL"},
    "Auth/Authenticate": {"name": b"ops", "password": b"old"},
    "Auth/UserAdd": {"name": b"root", "password": b"mine"},
    "Auth/UserGet": {"name": b"root"},
    "Auth/UserChangePassword": {"name": b"root", "password": b"mine"},
    "Lock/Lock": {"name": b"queue", "lease": 7},
    "Lock/Unlock": {"key": b"x/7"},
    "Election/Campaign": {"name": b"queue", "lease": 7},
    "Election/Proclaim": LEADER,
    "Election/Resign": LEADER,
    "Election/Leader": {"name": b"first"},
    "Election/Observe": {"name": b"first"},
}
# The body of each route that needs a permission.
ROUTES = {
    "GET keys/a": None,
    "HEAD keys/a": None,
    "GET keys/a?wait=true&waitIndex=1": None,
    "GET keys/a?quorum=true": None,
    "PUT keys/b?value=x": None,
    "POST keys/c?value=x": None,
    "DELETE keys/a": None,
    "POST members": RPCS["Cluster/MemberAdd"],
    "PUT members/5": RPCS["Cluster/MemberAdd"],
    "DELETE members/5": None,
    "GET auth/users": None,
    "GET auth/users/root": None,
    "PUT auth/users/root": {"user": "root", "password": "mine"},
    "PUT auth/users/new": {"user": "new", "password": "mine", "roles": ["root"]},
    "DELETE auth/users/other": None,
    "GET auth/roles": None,
    "GET auth/roles/root": None,
    "PUT auth/roles/new": {"role": "new"},
    "DELETE auth/roles/other": None,
    "PUT auth/enable": None,
    "DELETE auth/enable": None,
}


class World:
    """Changes are the member's own proposals, so they pass the requests that wait."""

    def __init__(self, server, services, channel):
        self.server, self.services, self.channel = server, services, channel
        self.may_send = asyncio.Event()
        self.may_send.set()

    async def apply(self, kind, request):
        await self.server.service.call(kind, request, self.server.auth.own_auth_info)

    def state(self):
        server = self.server
        return (
            server.store.current_revision,
            server.store.compact_revision,
            server.auth.revision,
            server.state.v2store.current_index,
        )

    async def settle(self):
        """Let the requests get as far as they can."""
        passwords = self.server.passwords._queue._all
        for _ in range(20):
            await self.channel.unary(RPC_BY_NAME["Health/Check"].path, b"")
            await until(lambda: self.server.raft_loop.is_quiet and not passwords._started_count)


class V3World(World):
    metadata = ()

    async def prepare(self):
        for name in (b"root", b"ops"):
            await self.apply(
                kinds.AUTH_USER_ADD, pb.AuthUserAddRequest(name=name, hashedPassword=base64.b64encode(OLD))
            )
            await self.apply(kinds.AUTH_USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=name, role=b"root"))
        for lease, key in ((7, KEY["key"]), (8, b"leased")):
            await self.apply(kinds.LEASE_GRANT, pb.LeaseGrantRequest(ID=lease, TTL=600))
            await self.apply(kinds.PUT, pb.PutRequest(key=key, value=bytes(40_000), lease=lease))

    async def log_in(self):
        self.metadata = [(b"token", pb.AuthenticateResponse.FromString(await self.ask("Auth/Authenticate")).token)]

    async def change(self, change):
        password = pb.AuthUserChangePasswordRequest(name=b"ops", hashedPassword=base64.b64encode(NEW))
        changes = {
            "enable": (kinds.AUTH_ENABLE, pb.AuthEnableRequest()),
            "password": (kinds.AUTH_USER_CHANGE_PASSWORD, password),
            "role": (kinds.AUTH_USER_REVOKE_ROLE, pb.AuthUserRevokeRoleRequest(name=b"ops", role=b"root")),
            "user": (kinds.AUTH_USER_DELETE, pb.AuthUserDeleteRequest(name=b"ops")),
            "unrelated": (kinds.AUTH_ROLE_ADD, pb.AuthRoleAddRequest(name=b"unrelated")),
        }
        await self.apply(*changes[change])

    async def open(self, name):
        spec, message = RPC_BY_NAME[name.split()[0]], b""
        if RPCS[name]:
            message = GetMessageClass(spec.get_descriptor().input_type)(**RPCS[name]).SerializeToString()
        stream = await self.channel.stream(spec.path, self.metadata)
        await self.may_send.wait()
        await stream.write(message)
        stream.finish_writing()
        return stream

    async def ask(self, name):
        return await (await self.open(name)).read()

    async def is_denied(self, name):
        try:
            answer = await self.ask(name)
        except EtcdError as error:
            return DENIAL.search(error.text) is not None
        if name == "Watch/Watch":
            return pb.WatchResponse.FromString(answer).canceled
        return answer is None  # Observe ends without an error


class V2World(World):
    headers = JSON

    async def prepare(self):
        self.api = V2Api(self.server)
        await self.write("PUT", "/1/a", "value")
        for name in ("root", "ops"):
            await self.put_user(name, OLD, ["root"])

    async def log_in(self):
        self.headers = JSON | basic("ops", "old")

    async def write(self, *request):
        call_id, result = self.server._responses.own_future(recheck=always_permitted)
        self.server.service._submit_v2_now(call_id, RequestV2(*request))
        await result

    async def put_user(self, name, password, roles):
        await self.write(
            "PUT", f"/2/users/{name}", json.dumps({"user": name, "password": password.decode(), "roles": roles})
        )

    async def change(self, change):
        if change == "enable":
            await self.write("PUT", "/2/enabled", "true")
        elif change == "password":
            await self.put_user("ops", NEW, ["root"])
        elif change == "role":
            await self.put_user("ops", OLD, [])
        elif change == "user":
            await self.write("DELETE", "/2/users/ops")
        else:
            await self.put_user("ops", OLD, ["root", "unrelated"])

    async def is_denied(self, name):
        method, path = name.split()
        client, answering = self.api.begin(method, f"/v2/{path}", json.dumps(ROUTES[name]).encode(), self.headers)
        body = [client.incoming.get_nowait() for _ in range(client.incoming.qsize())]
        await self.may_send.wait()
        for piece in body:
            client.incoming.put_nowait(piece)
        await answering
        return client.status == 401


@asynccontextmanager
async def open_world(directory, kind, *, is_enabled=True, **settings):
    settings |= {"bcrypt_cost": 4, "unsafe_no_fsync": True, "strict_reconfig_check": False}
    async with running_services(directory, **settings) as (server, services):
        listener = await asyncio.get_running_loop().create_server(services._grpc.connection, "127.0.0.1", 0)
        with closing(listener), closing(Channel(f"127.0.0.1:{listener.sockets[0].getsockname()[1]}")) as channel:
            world = kind(server, services, channel)
            await world.prepare()
            if is_enabled:
                await world.change("enable")
                await world.log_in()
            yield world
