"""The services of a member: each port has its own, and a failed or stopped server answers nothing more."""

from pathlib import Path
from typing import Any

import pytest

from etcdkit.base.errors import EtcdError, Stopped
from etcdkit.base.invariant import InvariantError
from etcdkit.pb.rpc_pb2 import PutRequest, RangeRequest
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.support.server.running_server import running_server, running_services
from tests.unit.embed.served_ports import PORTS, RANGE, get, read, served


def test_each_port_has_its_services(tmp_path: Path) -> None:
    """The muxes have the order of `Listeners`: clients, HTTP clients, peers, metrics."""

    async def scenario() -> None:
        async with running_services(tmp_path, **PORTS) as (_, services):
            grpc, http, peers, metrics = services.muxes
            async with served(grpc) as address:
                assert await read(address)
                with pytest.raises(OSError):
                    await get(address, "/health")
            async with served(http) as address:
                assert b'"health":"true"' in (await get(address, "/health")).body
                assert (await get(address, "/v2/keys/nothing")).status == 404
                assert (await get(address, "/members")).status == 404
            async with served(peers) as address:
                assert (await get(address, "/members")).status == 200
                assert await read(address), "up to 3.5, the peer port serves gRPC"
            async with served(metrics) as address:
                assert b"etcd_server_has_leader 1" in (await get(address, "/metrics")).body

    run(scenario())


def test_profiles_are_served_with_the_flag_or_while_debugging(tmp_path: Path) -> None:
    async def scenario() -> None:
        expected: list[tuple[dict[str, Any], int]] = [
            ({}, 404),
            ({"enable_pprof": True}, 200),
            ({"log_level": "debug"}, 200),
        ]
        for number, (settings, status) in enumerate(expected):
            async with running_services(tmp_path / str(number), **settings) as (_, services):
                async with served(services.muxes[0]) as address:
                    assert (await get(address, "/debug/pprof/")).status == status

    run(scenario())


def test_a_failed_server_answers_nothing_more(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            await server.service.call(kinds.PUT, PutRequest(key=b"a"))
            server.raft_loop.fail(InvariantError("broken"))
            request = RangeRequest(key=b"a", serializable=True).SerializeToString()
            with pytest.raises(EtcdError) as caught:
                await api.gateway.unary(RANGE, request, FromHere())
            assert caught.value.text == Stopped.text

    run(scenario())


class FromHere:
    """The caller of the gateway's methods."""

    peer = "127.0.0.1:1"
    accounts = None

    def metadata(self, name: bytes) -> bytes | None:
        return None
