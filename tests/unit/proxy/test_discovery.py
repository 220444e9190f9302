"""Client endpoints in DNS: which are found, and which are good enough."""

import asyncio
import json
from typing import Any

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.discovery import SrvSettings, discover_endpoints
from etcdkit.transport.srv import SrvTarget
from tests.support.harness import free_port
from tests.support.log_output import logger_to
from tests.unit.proxy.behind import server
from tests.unit.proxy.srv_records import Records


def find(records: dict[str, list[SrvTarget]], log: Any = None, **settings: Any) -> list[str]:
    async def run() -> list[str]:
        srv = SrvSettings(domain="x.test", **settings)
        return [each.url for each in await discover_endpoints(srv, log or silent_logger(), Records(records))]

    return asyncio.run(run())


def test_both_services_are_asked() -> None:
    records = {
        "_etcd-client-ssl-s._tcp.x.test": [SrvTarget("a", 1)],
        "_etcd-client-s._tcp.x.test": [SrvTarget("b", 2), SrvTarget("::1", 3)],
    }

    assert find(records, service_name="s", is_insecure=True) == ["https://a:1", "http://b:2", "http://[::1]:3"]


def test_a_domain_without_records_is_an_error() -> None:
    text = (
        "dns lookup errors: lookup _etcd-client-ssl._tcp.x.test: no such host "
        "and lookup _etcd-client._tcp.x.test: no such host"
    )
    with pytest.raises(StartError) as caught:
        find({})

    assert str(caught.value) == text


def test_only_secure_ones_that_answer_are_good() -> None:
    lines: list[dict[str, Any]] = []

    class Output:
        def write(self, data: bytes) -> None:
            lines.extend(json.loads(line) for line in data.splitlines())

        def close(self) -> None:
            pass

    async def run() -> tuple[list[str], int, int]:
        gone = free_port()
        async with server("s") as port:
            targets = [SrvTarget("127.0.0.1", port), SrvTarget("127.0.0.1", gone)]
            records = {"_etcd-client-ssl._tcp.x.test": targets, "_etcd-client._tcp.x.test": targets[:1]}
            log = logger_to(Output())
            found = await discover_endpoints(SrvSettings(domain="x.test"), log, Records(records))
            for handler in log.handlers:
                handler.close()
            return [each.url for each in found], port, gone

    found, port, gone = asyncio.run(run())

    assert found == [f"https://127.0.0.1:{port}"]
    assert lines[-1]["msg"] == "failed to validate discovered endpoints"
    assert lines[-1]["error"] == (
        f'"https://127.0.0.1:{gone}" failed to dial (dial tcp 127.0.0.1:{gone}: connect: connection refused),'
        f'"http://127.0.0.1:{port}" is insecure'
    )


def test_a_missing_ca_file_leaves_none() -> None:
    assert find({"_etcd-client-ssl._tcp.x.test": [SrvTarget("a", 1)]}, trusted_ca_file="/no/such/file") == []
