"""A real member in the test's event loop, on free ports of loopback, and clients of all its APIs."""

import asyncio
import base64
import json
from contextlib import asynccontextmanager

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import silent_logger
from etcdkit.client.rpc import method
from etcdkit.client.rpc.traffic import TRAFFIC_TOP
from etcdkit.embed.etcd import Etcd
from etcdkit.pb import auth_pb2, traffic_pb2
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.channel import Channel
from tests.support.harness import free_port
from tests.support.server.running_server import make_config

PASSWORD = b"SECRET-password"


class Member:
    def __init__(self, etcd):
        self.etcd = etcd
        self.traffic = etcd._services._api.traffic
        self.endpoint = etcd.client_endpoints[0]
        self.channel = Channel(self.endpoint)

    async def raw(self, path, request, token=None, seconds=None):
        metadata = [(b"token", token)] if token else []
        return await self.channel.unary(path, request.SerializeToString(), seconds, metadata)

    async def call(self, target, request, token=None):
        return target.answer.FromString(await self.raw(target.path, request, token))

    async def error(self, path, request, token=None):
        """Return the text of the call's error; empty if it succeeds."""
        try:
            await self.raw(getattr(path, "path", path), request, token)
        except EtcdError as error:
            return error.text
        return ""

    async def put(self, key, value=b"SECRET-value", token=None):
        return await self.call(method.KV_PUT, rpc.PutRequest(key=key, value=value), token)

    async def top(self, token=None, **fields):
        return await self.call(TRAFFIC_TOP, traffic_pb2.TopRequest(**fields), token)

    async def send(self, verb, target, body=b"", fields="", source="127.0.0.1"):
        """Send an HTTP request; return the connection."""
        host, _, port = self.endpoint.rpartition(":")
        reader, writer = await asyncio.open_connection(host, port, local_addr=(source, 0))
        fields += f"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {len(body)}\r\n"
        writer.write(f"{verb} {target} HTTP/1.1\r\nHost: localhost\r\n{fields}\r\n".encode() + body)
        return reader, writer

    async def http(self, *request, **options):
        """Return status and body."""
        reader, writer = await self.send(*request, **options)
        try:
            head = (await reader.readuntil(b"\r\n\r\n")).lower()
            length = int(head.partition(b"content-length:")[2].split()[0])
            return int(head.split()[1]), await reader.readexactly(length)
        finally:
            writer.close()

    async def gateway_put(self, key, **options):
        body = json.dumps({"key": base64.b64encode(key).decode(), "value": "U0VDUkVU"}).encode()
        return await self.http("POST", "/v3/kv/put", body, **options)

    async def enable_auth(self):
        """Add root, and alice who may use the prefix `a/`. Return their tokens."""
        grant = auth_pb2.Permission(permType=auth_pb2.Permission.READWRITE, key=b"a/", range_end=b"a0")
        await self.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=b"of-a"))
        await self.call(method.ROLE_GRANT_PERMISSION, rpc.AuthRoleGrantPermissionRequest(name=b"of-a", perm=grant))
        for name, role in ((b"root", b"root"), (b"alice", b"of-a")):
            await self.call(method.USER_ADD, rpc.AuthUserAddRequest(name=name, password=PASSWORD))
            await self.call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=name, role=role))
        await self.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
        logins = [rpc.AuthenticateRequest(name=name, password=PASSWORD) for name in (b"root", b"alice")]
        return [(await self.call(method.AUTH_AUTHENTICATE, login)).token for login in logins]

    async def enable_v2_auth(self):
        """Return the header of the user root."""
        user = json.dumps({"user": "root", "password": PASSWORD.decode()}).encode()
        assert (await self.http("PUT", "/v2/auth/users/root", user))[0] == 201
        assert (await self.http("PUT", "/v2/auth/enable"))[0] == 200
        return basic(b"root:" + PASSWORD)


def basic(credentials):
    return f"Authorization: Basic {base64.b64encode(credentials).decode()}\r\n"


@asynccontextmanager
async def running_member(directory, log=None, **settings):
    config = make_config(
        directory,
        listen_peer_urls=(f"http://127.0.0.1:{free_port()}",),
        **{"listen_client_urls": ("http://127.0.0.1:0",), "bcrypt_cost": 4, "unsafe_no_fsync": True, **settings},
    )
    etcd = Etcd(config, log or silent_logger())
    await etcd.start()
    member = Member(etcd)
    writer = member.traffic.audit and member.traffic.audit.file._thread
    try:
        yield member
    finally:
        await etcd.stop()
        member.channel.close()
        if writer:
            writer.join()  # a stop waits for it only briefly
