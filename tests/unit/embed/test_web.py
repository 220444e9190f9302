"""The HTTP/1.1 services are built when the first request for one comes."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.event_loop import run
from tests.support.server.running_server import running_services
from tests.unit.embed.served_ports import get, read, served


def test_a_member_that_nobody_asks_by_http_builds_none(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_services(tmp_path) as (_, services):
            async with served(services.muxes[0]) as address:
                assert await read(address)
                assert services._web is None
                assert (await get(address, "/health")).status == 200
                web = services._web
                assert (await get(address, "/version")).status == 200
                assert web is not None and services._web is web

    run(scenario())


def test_a_start_imports_no_web_framework() -> None:
    code = "import sys, etcdkit.embed.etcd; print({'starlette', 'uvicorn', 'prometheus_client'} & set(sys.modules))"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stdout == "set()\n"


@pytest.mark.medium
def test_a_request_for_health_imports_neither_dashboard_nor_client() -> None:
    """Each member of a cluster gets HTTP/1.1 requests, so these imports stay in the memory of all."""
    code = "import sys, etcdkit.embed.web; print(*sys.modules)"
    modules = set(subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stdout.split())
    assert "etcdkit.api.ops.health" in modules
    assert not modules & {"etcdkit.api.dashboard.app", "etcdkit.client.aio", "etcdkit.client.rpc.client", "websockets"}
