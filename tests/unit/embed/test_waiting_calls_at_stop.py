"""A member that stops answers every waiting call, in every protocol."""

import asyncio
import base64
import json

import pytest
from websockets.asyncio.client import connect

from etcdkit.base.errors import UNAVAILABLE, EtcdError, Stopped
from etcdkit.pb.rpc_pb2 import RangeRequest, RangeResponse
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.pb.v3lock_pb2 import LockRequest
from tests.support.certificates import SELF_SIGNED
from tests.support.event_loop import run, until
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.embed.embedded import RANGE, channel_to, running

pytestmark = pytest.mark.medium

NAME = base64.b64encode(b"l").decode()
GATEWAY_CALLS = {
    "lock/lock": {"name": NAME},
    "election/campaign": {"name": NAME},
    "election/observe": {"name": NAME},
    "watch": {"create_request": {"key": NAME}},
}
GRPC_CALLS = ("Lock/Lock", "Election/Campaign", "Election/Observe")
# The name is the first field of all three requests.
GRPC_REQUEST = LockRequest(name=b"l").SerializeToString()


async def curl(*arguments):
    process = await asyncio.create_subprocess_exec(
        "curl", "-sk", "--noproxy", "*", *arguments, stdout=asyncio.subprocess.PIPE
    )
    output, _ = await process.communicate()
    return output.decode() if process.returncode == 0 else f"curl failed with {process.returncode}"


async def call_websocket(url, body):
    async with connect(url, ssl=SELF_SIGNED.context(), open_timeout=PATIENCE_SECONDS) as socket:
        await socket.send(body)
        return "\n".join([message async for message in socket])


async def call_grpc(channel, name):
    stream = await channel.stream(RPC_BY_NAME[name].path)
    await stream.write(GRPC_REQUEST)
    try:
        while await stream.read() is not None:
            pass
    except EtcdError as error:
        return error.code, error.text


@pytest.mark.slow(order=5)
@pytest.mark.needs("curl")
def test_each_call_is_answered_and_keeps_its_place(tmp_path):
    plain, secure = (f"127.0.0.1:{free_port()}" for _ in range(2))
    settings = {"listen_client_urls": (f"http://{plain}", f"https://{secure}"), "auto_tls": True, "enable_v2": True}
    ways = [("--http1.1", f"http://{plain}"), ("--http1.1", f"https://{secure}"), ("--http2", f"https://{secure}")]

    async def scenario():
        async with running(tmp_path, **settings) as etcd, channel_to(plain) as channel:
            await channel.unary(RPC_BY_NAME["Lock/Lock"].path, GRPC_REQUEST)
            gateway, v2 = [], []
            for path, body in GATEWAY_CALLS.items():
                gateway += [curl(version, f"{url}/v3/{path}", "-d", json.dumps(body)) for version, url in ways]
            gateway.append(call_websocket(f"wss://{secure}/v3/watch", json.dumps(GATEWAY_CALLS["watch"])))
            for query in ("wait=true", "wait=true&stream=true"):
                v2 += [curl(version, f"{url}/v2/keys/k?{query}") for version, url in ways]
            grpc = [call_grpc(channel, name) for name in GRPC_CALLS]
            answers = asyncio.gather(*(asyncio.gather(*calls, return_exceptions=True) for calls in (gateway, v2, grpc)))
            await until(lambda: etcd.server.watches.watcher_count == len(gateway) + len(grpc))
            await until(lambda: etcd.server.state.v2store.watchers.count == len(v2))
            places = etcd.server.store.keys_total

            await etcd.stop()

            of_gateway, of_v2, of_grpc = await answers
            assert [
                answer for answer in of_gateway if Stopped.text not in str(answer) or 'code":14' not in answer
            ] == []
            assert of_v2 == [""] * len(v2)
            assert of_grpc == [(UNAVAILABLE, Stopped.text)] * len(grpc)
        async with running(tmp_path, **settings), channel_to(plain) as channel:
            found = await channel.unary(RANGE, RangeRequest(key=b"l/", range_end=b"l0").SerializeToString())
            assert RangeResponse.FromString(found).count == places == 9

    run(scenario())
