"""Clients that read one stream each, by every way into a member. Each notes what it gets, and how the stream ends."""

import asyncio
import base64
import json
import re
from contextlib import closing

from google.protobuf.json_format import MessageToJson
from google.protobuf.message_factory import GetMessageClass
from websockets.asyncio.client import connect

from etcdkit.base.errors import EtcdError
from etcdkit.pb.rpc_table import BIDI_STREAM
from etcdkit.transport.grpc.channel import Channel


class StreamClient:
    """`code` is the gRPC status of the end, once `task` is done. `again` makes a client repeat its request."""

    def __init__(self, read, *arguments):
        self.pieces, self.code, self.again = [], 0, asyncio.Event()
        self.task = asyncio.ensure_future(read(self, *arguments))

    def count(self, value):
        """Return how often it got this value, raw or as JSON."""
        everything = b"".join(self.pieces)
        return everything.count(value) + everything.count(base64.b64encode(value))

    def take_line(self, line):
        found = re.search(rb'"(?:grpc_code|code)": ?(\d+)', line)
        if found:
            self.code = int(found[1])
        else:
            self.pieces.append(line)


def make_request(spec, fields):
    return GetMessageClass(spec.get_descriptor().input_type)(**fields) if fields else None


async def read_grpc(client, address, token, spec, request):
    message = request.SerializeToString() if request else b""
    with closing(Channel(address)) as channel:
        stream = await channel.stream(spec.path, [(b"token", token.encode())] if token else [])
        await stream.write(message)
        if spec.form != BIDI_STREAM:
            stream.finish_writing()
        try:
            while (answer := await stream.read()) is not None:
                client.pieces.append(answer)
                if spec.service == "Lease":
                    await client.again.wait()
                    client.again.clear()
                    await stream.write(message)
        except EtcdError as error:
            client.code = error.code


async def read_http(client, address, request_line, headers, body=""):
    reader, writer = await asyncio.open_connection(*address.split(":"))
    with closing(writer):
        fields = "".join(f"{name}: {value}\r\n" for name, value in headers.items() if value)
        head = f"{request_line} HTTP/1.1\r\nHost: {address}\r\nContent-Length: {len(body)}\r\n{fields}\r\n"
        writer.write((head + body).encode())
        head = await reader.readuntil(b"\r\n\r\n")
        if b"chunked" not in head:
            client.take_line(await reader.readexactly(int(re.search(rb"(?i)content-length: (\d+)", head)[1])))
            return
        client.pieces.append(b"")  # all that a v2 wait gets at first
        while size := int(await reader.readline(), 16):
            client.take_line(await reader.readexactly(size + 2))


async def read_gateway(client, address, token, spec, request):
    body = MessageToJson(request) if request else "{}"
    await read_http(client, address, f"POST /v3/{spec.gateway}", {"authorization": token}, body)


async def read_websocket(client, address, token, spec, request):
    protocols = ["Bearer", token] if token else None
    async with connect(f"ws://{address}/v3/{spec.gateway}", subprotocols=protocols, proxy=None) as socket:
        await socket.send(MessageToJson(request))
        async for line in socket:
            client.take_line(line.encode())
            if spec.service == "Lease" and not client.code:
                await client.again.wait()
                client.again.clear()
                await socket.send(MessageToJson(request))


async def read_dashboard(client, address, token, name, fields):
    headers = {"x-etcd-dashboard": "1", "x-etcd-token": token}
    await read_http(client, address, f"POST /dashboard/api/{name}", headers, json.dumps(fields))
