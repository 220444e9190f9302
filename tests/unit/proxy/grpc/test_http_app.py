"""Health of the cluster and of the proxy, as HTTP tells it."""

import asyncio

from etcdkit.base.errors import UNKNOWN, EtcdError, PermissionDenied
from etcdkit.client.rpc.method import KV_RANGE
from etcdkit.transport.http1.fetch import HttpAnswer, fetch
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.proxy.grpc.running_proxy import make_settings, running
from tests.unit.proxy.grpc.scripted_member import scripted_member

HEALTHY = 200, b'{"health":"true","reason":""}'


async def get(address: str, path: str, method: str = "GET") -> tuple[int, bytes]:
    """Ask until the proxy listens."""

    async def ask() -> HttpAnswer:
        while True:
            try:
                return await fetch(f"http://{address}{path}", method=method, timeout_seconds=PATIENCE_SECONDS)
            except ConnectionRefusedError:
                await asyncio.sleep(0.01)  # The pause between two looks.

    async with asyncio.timeout(PATIENCE_SECONDS):
        answer = await ask()
    return answer.status, answer.body


def test_health_is_what_a_member_answers() -> None:
    faults = [EtcdError("no good", UNKNOWN), PermissionDenied()]

    def refuse(_: bytes) -> bytes:
        raise faults.pop(0)

    async def run() -> None:
        async with scripted_member() as member:
            settings = make_settings(endpoints=[member.address])
            async with running(settings):
                address = settings.listen_address
                assert await get(address, "/health") == HEALTHY
                member.answers[KV_RANGE.path] = refuse
                text = b"GET ERROR:rpc error: code = Unknown desc = no good"
                assert await get(address, "/health") == (503, b'{"health":"false","reason":"%s"}' % text)
                assert await get(address, "/health") == HEALTHY  # Whoever is refused has been heard.
                no_proxy = 503, b'{"health":"false","reason":"no connection to proxy"}'
                assert await get(address, "/proxy/health") == no_proxy
                assert (await get(address, "/health", "POST"))[0] == 405
                assert await get(address, "/nope") == (404, b"404 page not found\n")
                assert await get(address, "/metrics") == (500, b"Internal server error\n")

    asyncio.run(run())
