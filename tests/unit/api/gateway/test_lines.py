"""Watch events over real connections: one text for all watchers, counted, and each line in one chunk or message."""

import asyncio
import json
import socket
from base64 import b64decode
from contextlib import asynccontextmanager

import pytest
from websockets.asyncio.client import connect

from etcdkit.api.gateway import line_writer, lines
from etcdkit.api.gateway.app import JsonGateway
from etcdkit.api.gateway.encode import JsonEncoder, write_steps
from etcdkit.api.gateway.origin import HttpOrigin
from etcdkit.api.gateway.paths import find_rpc
from etcdkit.pb.rpc_pb2 import PutRequest, WatchResponse
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.watch.watcher import BLOCKED, ENCODING
from etcdkit.transport.http1.server import HttpServer
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.support.transport.by_hand import in_use

VALUE = bytes(range(250)) * 4000
SCHEMA = find_rpc("/v3/watch").response
EVENTS = [{"kv": {"key": b"a"}}, {"type": 1}]


@pytest.mark.parametrize("watch_id", [0, 300, -1])
@pytest.mark.parametrize("fields", [{}, {"created": True}, {"events": EVENTS}, {"fragment": True, "events": EVENTS}])
def test_a_line_is_the_json_of_its_whole_message(watch_id, fields):
    message = WatchResponse(header={"revision": 16}, watch_id=watch_id, **fields).SerializeToString()
    queue = lines.Lines({}, SCHEMA, is_watch=True)
    queue.add(message, None)
    while not queue.oldest_text.maybe_finish():
        pass

    line = queue.make_oldest_head() + b"".join(queue.oldest_text.chunks)
    assert line == b'{"result":%s}\n' % run_steps(write_steps(SCHEMA, message))


@asynccontextmanager
async def serve(tmp_path, on_member=lambda member: None):
    """Yield the server, a function that connects a socket with a small buffer, and one that puts VALUE."""
    loop = asyncio.get_running_loop()
    async with running_server(tmp_path) as (server, api):
        on_member(server)
        gateway = JsonGateway(api.gateway, message_bytes_max=1000, txn_ops_max=128)
        http = HttpServer(gateway, loop=loop, socket_prefixes=(b"/",), budget=server.budget)
        listener = await loop.create_server(http.connection, "127.0.0.1", 0)

        def dial():
            connection = socket.socket()
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
            connection.connect(listener.sockets[0].getsockname())
            return connection

        def put():
            request = PutRequest(key=b"foo", value=VALUE).SerializeToString()
            return api.gateway.unary(b"/etcdserverpb.KV/Put", request, HttpOrigin((), "", None))

        try:
            yield http, dial, put
            await until(lambda: not in_use(server.budget))
        finally:
            listener.close()
            http.abort()


def create(watch_id):
    return b'{"create_request":{"key":"Zm9v","watch_id":%d}}' % watch_id


async def read_chunk(reader):
    chunk = await reader.readexactly(int(await reader.readline(), 16))
    assert await reader.readexactly(2) == b"\r\n"
    return json.loads(chunk)["result"]


def test_watchers_share_one_counted_text_and_do_not_wait_for_each_other(tmp_path, monkeypatch):
    encoded = []
    monkeypatch.setattr(lines, "JsonEncoder", lambda *given: encoded.append(1) or JsonEncoder(*given))

    async def scenario():
        async with serve(tmp_path) as (http, dial, put):
            budget = http.budget
            clients = {watch_id: await asyncio.open_connection(sock=dial()) for watch_id in range(1, 6)}
            for watch_id, (reader, writer) in clients.items():
                body = create(watch_id)
                writer.write(
                    b"POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
                )
                await reader.readuntil(b"\r\n\r\n")
                assert (await read_chunk(reader))["created"]
            encoded.clear()
            await put()
            clients.pop(1)[1].close()  # it has paid for the text
            for watch_id, (reader, writer) in reversed(clients.items()):
                assert 2.3 < budget.streams.used_bytes / len(VALUE) < 2.4
                assert budget.responses.used_bytes < len(VALUE)
                result = await read_chunk(reader)
                assert (int(result["watch_id"]), b64decode(result["events"][0]["kv"]["value"])) == (watch_id, VALUE)
                writer.close()
            assert len(encoded) == 1

    run(scenario())


@pytest.mark.parametrize("ending", ["shutdown", "abort"])
def test_a_slow_websocket_holds_no_copy_and_gets_no_frame_inside_another(tmp_path, ending):
    async def scenario():
        async with serve(tmp_path) as (http, dial, put), connect("ws://x/v3/watch", sock=dial(), max_size=None) as ws:
            await ws.send(create(1))
            await ws.recv()
            (served,) = http._state.connections

            async def stop_inside_a_frame():
                ws.transport.pause_reading()
                await put()
                await until(lambda: not served.writable.is_set())
                assert served.transport.get_write_buffer_size() < len(VALUE) / 4
                assert not http.budget.lists.used_bytes

            async def read_frame():
                ws.transport.resume_reading()
                (frame,) = [frame async for frame in ws.recv_streaming()]
                assert frame.endswith("}")
                assert b64decode(json.loads(frame)["result"]["events"][0]["kv"]["value"]) == VALUE

            for _ in range(2):
                await stop_inside_a_frame()
                pong = await ws.ping()
                await until(lambda: not served.transport.is_reading())
                await read_frame()
                await pong
            await stop_inside_a_frame()
            if ending == "abort":
                ws.transport.abort()
            else:
                http.close_gracefully()
                await read_frame()
                await ws.wait_closed()
                assert ws.close_code == 1012

    run(scenario())


@pytest.mark.parametrize("is_websocket", [False, True])
def test_a_watch_waits_for_its_client_only_while_its_socket_is_full(tmp_path, monkeypatch, is_websocket):
    has_time, members = asyncio.Event(), []
    monkeypatch.setattr(line_writer, "wait_for_turn", lambda kind: has_time.wait())

    async def scenario():
        async with serve(tmp_path, members.append) as (_, dial, put):
            has_time.set()
            if is_websocket:
                client = await connect("ws://x/v3/watch", sock=dial())
                await client.send(create(1))
                await client.recv()
            else:
                reader, client = await asyncio.open_connection(sock=dial())
                client.write(
                    b"POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s"
                    % (len(create(1)), create(1))
                )
                await reader.readuntil(b"created")
            (stream,) = members[0].watches._streams.values()
            client.transport.pause_reading()

            has_time.clear()
            await put()
            await until(lambda: stream.state == ENCODING)
            has_time.set()
            await until(lambda: stream.state == BLOCKED)
            client.transport.abort()

    run(scenario())


def test_an_exit_inside_a_frame_logs_no_error(tmp_path, caplog):
    async def scenario():
        async with serve(tmp_path) as (http, dial, put), connect("ws://x/v3/watch", sock=dial()) as ws:
            await ws.send(create(1))
            await ws.recv()
            (served,), (task,) = http._state.connections, http._state.tasks
            ws.transport.pause_reading()
            await put()
            await until(lambda: not served.writable.is_set())

            http.close_gracefully()
            http.abort()
            task.cancel()
            await task
            ws.transport.abort()

    run(scenario())
    assert not [record for record in caplog.records if record.exc_info]
