"""One running member on real sockets: ready when it says so, gone when it is stopped, and failing as a whole."""

import asyncio
import errno
import gc
import logging
import os
import socket
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from etcdkit.base.errors import EtcdError, Stopped
from etcdkit.base.invariant import InvariantError, MemberRemoved, StorageError
from etcdkit.base.log import silent_logger
from etcdkit.embed import open_server
from etcdkit.embed.etcd import Etcd, serve
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_pb2 import PutRequest, RangeRequest, RangeResponse, WatchCreateRequest
from etcdkit.server.consensus.inline_sync import InlineSync
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.founded import write_founding_log
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.running_server import make_config
from tests.unit.embed.embedded import RANGE, channel_to, config_in, put, running
from tests.unit.log_lines import Lines, logger_with


async def get_http(endpoint: str, path: str) -> bytes:
    host, _, port = endpoint.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".encode())
    answer = await reader.read()
    writer.close()
    await writer.wait_closed()
    return answer


def test_a_started_member_is_ready_at_once(tmp_path: Path) -> None:
    """It has published itself, and serves gRPC and HTTP on one port."""

    async def scenario() -> None:
        async with running(tmp_path) as etcd:
            (endpoint,) = etcd.client_endpoints
            async with channel_to(endpoint) as channel:
                assert (await put(channel, b"a")).header.revision == 2
                body = await channel.unary(RANGE, RangeRequest(key=b"a").SerializeToString(), PATIENCE_SECONDS)
                assert [kv.value for kv in RangeResponse.FromString(body).kvs] == [b"v"]
            assert b'"health":"true"' in await get_http(endpoint, "/health")
            assert b"etcd_server_has_leader 1" in await get_http(endpoint, "/metrics")
            (member,) = etcd.server.membership.get_members()
            assert member.is_started and etcd.server.membership.version == "3.5.0"

    run(scenario())


def test_a_member_leaves_its_host_alone(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """The collector's settings stay the host's, the log goes to its logger, and the advertised port is the real one."""
    collector = gc.isenabled(), gc.get_threshold(), gc.get_freeze_count()
    any_port = ("http://127.0.0.1:0",)
    config = Config(data_dir=str(tmp_path), listen_client_urls=any_port, listen_peer_urls=any_port)

    async def scenario() -> None:
        etcd = Etcd(config, logging.getLogger("host.etcd"))
        await etcd.start()
        try:
            assert (gc.isenabled(), gc.get_threshold(), gc.get_freeze_count()) == collector
            (member,) = etcd.server.membership.get_members()
            assert list(member.client_urls) == [f"http://{endpoint}" for endpoint in etcd.client_endpoints]
            assert list(member.peer_urls) == [f"http://127.0.0.1:{etcd._listeners.peer_ports[0]}"]
        finally:
            await etcd.stop()
        assert (gc.isenabled(), gc.get_threshold(), gc.get_freeze_count()) == collector

    with caplog.at_level(logging.INFO, "host"):
        run(scenario())
    assert "ready to serve client requests" in [record.getMessage() for record in caplog.records]
    assert {record.name for record in caplog.records} >= {"host.etcd"}


def test_the_peer_port_tells_of_the_members(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path) as etcd:
            peer = f"127.0.0.1:{etcd._listeners._all[1].port}"
            answer = await get_http(peer, "/members")
            assert b'"id":15306742208207408090' in answer and b'"name":"default"' in answer
            assert b'"etcdserver":"3.5' in await get_http(peer, "/version")

    run(scenario())


def test_metrics_may_have_a_port_of_their_own(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path, listen_metrics_urls=("http://127.0.0.1:0",)) as etcd:
            port = etcd._listeners._all[2].port
            assert b"etcd_server_has_leader 1" in await get_http(f"127.0.0.1:{port}", "/metrics")
            assert await get_http(f"127.0.0.1:{port}", "/members") != b""
            assert etcd.client_endpoints == [f"127.0.0.1:{etcd._listeners._all[0].port}"]

    run(scenario())


def test_http_may_have_a_client_port_of_its_own(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path, listen_client_http_urls=("http://127.0.0.1:0",)) as etcd:
            (grpc_endpoint,) = etcd.client_endpoints
            http_port = etcd._listeners._all[1].port
            assert b'"health":"true"' in await get_http(f"127.0.0.1:{http_port}", "/health")
            assert b"health" not in await get_http(grpc_endpoint, "/health")
            async with channel_to(grpc_endpoint) as channel:
                await put(channel, b"a")

    run(scenario())


def test_a_restart_has_what_was_put(tmp_path: Path) -> None:
    async def scenario() -> None:
        for revision in (2, 3, 4):
            async with running(tmp_path) as etcd, channel_to(etcd.client_endpoints[0]) as channel:
                assert (await put(channel, b"a")).header.revision == revision

    run(scenario())


def test_a_port_in_use_fails_at_once_and_leaves_no_member_behind(tmp_path: Path) -> None:
    async def scenario() -> None:
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", 0))
            taken.listen()
            url = f"http://127.0.0.1:{taken.getsockname()[1]}"
            etcd = Etcd(config_in(tmp_path, listen_peer_urls=(url,)), silent_logger())
            with pytest.raises(OSError, match="[Aa]ddress already in use"):
                await etcd.start()
            with pytest.raises(RuntimeError, match="was not started"):
                _ = etcd.server
            await etcd.stop()
        assert not (tmp_path / "data").exists()

    run(scenario())


def test_files_that_are_in_use_are_refused_and_the_ports_given_back(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path) as etcd:
            second = Etcd(config_in(tmp_path), silent_logger())
            with pytest.raises(StorageError):
                await second.start()
            await second.stop()
            async with channel_to(etcd.client_endpoints[0]) as channel:
                await put(channel, b"a")

    run(scenario())


def test_a_big_endian_processor_is_refused_before_a_file_is_made(tmp_path, monkeypatch):
    async def scenario():
        etcd = Etcd(make_config(tmp_path), silent_logger())
        with monkeypatch.context() as patch, pytest.raises(StartError, match="does not run on big-endian processors"):
            patch.setattr("sys.byteorder", "big")
            await etcd.start()

    run(scenario())
    assert not list(tmp_path.iterdir())


def test_a_stop_ends_open_calls_with_unavailable(tmp_path: Path) -> None:
    """Before the connection goes: clients then look for another member."""

    async def scenario() -> None:
        etcd = Etcd(config_in(tmp_path), silent_logger())
        await etcd.start()
        async with channel_to(etcd.client_endpoints[0]) as channel:
            stream = await channel.stream(b"/etcdserverpb.Watch/Watch")
            create = rpc_pb2.WatchRequest(create_request=WatchCreateRequest(key=b"a"))
            await stream.write(create.SerializeToString())
            assert await stream.read() is not None
            await etcd.stop()
            with pytest.raises(EtcdError) as caught:
                while await stream.read() is not None:
                    pass
            assert caught.value.code == 14

    run(scenario())


def test_stopping_twice_or_before_a_start_does_nothing(tmp_path: Path) -> None:
    async def scenario() -> None:
        never_started = Etcd(config_in(tmp_path / "never"), silent_logger())
        await never_started.stop()
        etcd = Etcd(config_in(tmp_path), silent_logger())
        await etcd.start()
        await etcd.stop()
        await etcd.stop()

    run(scenario())


def test_a_stop_puts_everything_on_disk(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path) as etcd:
            async with channel_to(etcd.client_endpoints[0]) as channel:
                for number in range(20):
                    await put(channel, b"%d" % number)
            applied = etcd.server.raft.applied_index
        async with running(tmp_path) as etcd:
            assert etcd.server.recovered.hard_state.commit == applied
            assert etcd.server.store.keys_total == 20

    run(scenario())


def test_a_stop_writes_the_snapshot_that_is_due(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path, snapshot_count=10) as etcd, channel_to(etcd.client_endpoints[0]) as channel:
            creator = etcd.server.snapshots.creator
            while creator.last_index == 0:
                await put(channel, b"a")
        async with running(tmp_path) as etcd:
            assert etcd.server.recovered.snapshot.index == creator.last_index

    run(scenario())


def test_a_failed_member_tells_why_and_acknowledges_nothing_more(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running(tmp_path) as etcd, channel_to(etcd.client_endpoints[0]) as channel:
            etcd.server.raft_loop.fail(InvariantError("broken"))
            assert str(await etcd.wait_failed()) == "broken"
            with pytest.raises(EtcdError):
                await put(channel, b"a")

    run(scenario())


class FromHere:
    """Who calls the gateway's methods."""

    peer = "127.0.0.1:1"
    accounts = None

    def metadata(self, name: bytes) -> bytes | None:
        return None


def test_what_a_failed_sync_did_not_make_durable_is_told_to_nobody(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A member alone has applied it by then: not even a revision of it may leave."""
    # After a slow sync the member would use its disk thread, and apply nothing before the sync.
    monkeypatch.setattr(open_server, "time", SimpleNamespace(perf_counter=lambda: 0.0, time_ns=time.time_ns))
    create = rpc_pb2.WatchRequest(create_request=WatchCreateRequest(key=b"a")).SerializeToString()
    everything = RangeRequest(key=b"\0", range_end=b"\0", serializable=True, count_only=True).SerializeToString()

    def fail(fd: int) -> None:
        raise OSError(errno.EIO, "Input/output error")

    async def scenario() -> None:
        async with running(tmp_path) as etcd, channel_to(etcd.client_endpoints[0]) as channel:
            told = []
            watch = await channel.stream(b"/etcdserverpb.Watch/Watch")
            await watch.write(create)
            assert rpc_pb2.WatchResponse.FromString(await watch.read() or b"").created
            # After a slow sync during the start, the put would go to the disk thread, and not be applied early.
            etcd.server.raft_loop._writes._sync_here = InlineSync()
            with monkeypatch.context() as broken:
                broken.setattr(os, "fdatasync", fail)
                with pytest.raises(EtcdError) as caught:
                    await put(channel, b"a")
                told.append(caught.value.text)
            assert etcd.server.raft_loop.has_failed and etcd.server.store.current_revision == 2
            for stream in (watch, await channel.stream(b"/etcdserverpb.Watch/Watch")):
                with pytest.raises(EtcdError) as caught:
                    await stream.write(create)
                    await stream.read()
                told.append(caught.value.text)
            for path in (b"Lease/LeaseLeases", b"Maintenance/Status", b"Cluster/MemberList", b"KV/RangeStream"):
                with pytest.raises(EtcdError) as caught:
                    await channel.unary(
                        b"/etcdserverpb." + path, everything if b"KV" in path else b"", PATIENCE_SECONDS
                    )
                told.append(caught.value.text)
            assert etcd._services is not None
            with pytest.raises(EtcdError) as caught:
                await etcd._services._api.gateway.unary(b"/etcdserverpb.Maintenance/Status", b"", FromHere())
            told.append(caught.value.text)
            assert told == [Stopped.text] * 8

    run(scenario())


def test_what_a_callback_raises_ends_the_member_if_it_is_ours(tmp_path: Path) -> None:
    async def scenario() -> None:
        loop = asyncio.get_running_loop()
        told: list[dict[str, Any]] = []
        loop.set_exception_handler(lambda loop, context: told.append(context))

        def strange() -> None:
            raise KeyError("somebody else's")

        def ours() -> None:
            raise InvariantError("ours")

        async with running(tmp_path) as etcd:
            loop.call_soon(strange)
            await until(lambda: len(told) == 1)
            assert not etcd.server.raft_loop.has_failed
            loop.call_soon(ours)
            assert str(await etcd.wait_failed()) == "ours"
            assert len(told) == 2, "it is reported as before, too"
        assert loop.get_exception_handler() is not None

    run(scenario())


def test_serve_runs_until_it_is_told_to_stop(tmp_path: Path) -> None:
    async def scenario() -> None:
        until_event, ready = asyncio.Event(), []

        def on_ready() -> None:
            ready.append(1)
            until_event.set()

        await serve(config_in(tmp_path), silent_logger(), on_ready=on_ready, until=until_event)
        assert ready == [1]

    run(scenario())


def test_serve_raises_what_ended_the_member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario() -> None:
        started: list[Etcd] = []
        start = Etcd.start

        async def start_and_break(etcd: Etcd) -> None:
            await start(etcd)
            started.append(etcd)

        monkeypatch.setattr(Etcd, "start", start_and_break)

        def on_ready() -> None:
            started[0].server.raft_loop.fail(InvariantError("broken"))

        with pytest.raises(InvariantError, match="broken"):
            await serve(config_in(tmp_path), silent_logger(), on_ready=on_ready, until=asyncio.Event())

    run(scenario())


def test_a_member_that_fails_while_it_starts_says_why(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It does not wait for a leader that never comes."""

    async def scenario() -> None:
        async with running(tmp_path):
            pass

        def full(fd: int, data: bytes, offset: int) -> int:
            raise OSError(28, "No space left on device")

        etcd = Etcd(config_in(tmp_path), silent_logger())
        with monkeypatch.context() as patch:
            patch.setattr(os, "pwrite", full)
            with pytest.raises(StorageError, match="No space left"):
                await etcd.start()
            await etcd.stop()
        async with running(tmp_path) as etcd, channel_to(etcd.client_endpoints[0]) as channel:
            await put(channel, b"a")

    run(scenario())


def test_a_removed_member_ends_by_itself(tmp_path: Path) -> None:
    """It may learn of its removal more than once: from the log and from several peers."""

    async def scenario() -> None:
        async with running(tmp_path) as etcd:
            etcd.server.peers.on_removed_here()
            etcd.server.peers.on_removed_here()
            assert isinstance(await etcd.wait_failed(), MemberRemoved)

    run(scenario())


def test_without_a_quorum_a_stop_waits_for_nothing(tmp_path: Path) -> None:
    """Neither while the member still starts, nor for proposals that no leader takes."""
    lines = Lines()

    async def scenario() -> None:
        absent = "default=http://127.0.0.1:23480,second=http://127.0.0.1:1,third=http://127.0.0.1:2"
        write_founding_log(tmp_path / "data", "default", absent)
        etcd = Etcd(config_in(tmp_path, initial_cluster=absent), logger_with(lines))
        starting = asyncio.ensure_future(etcd.start())
        await until(lambda: etcd._server is not None and len(etcd.server.membership.get_members()) == 3)
        waiting = asyncio.ensure_future(etcd.server.service.call(kinds.PUT, PutRequest(key=b"a")))
        await until(lambda: not etcd.server.raft_loop._proposals.is_empty)
        starting.cancel()
        ends = await asyncio.gather(starting, waiting, return_exceptions=True)
        assert isinstance(ends[0], asyncio.CancelledError)
        assert isinstance(ends[1], EtcdError)

    run(scenario())
    messages = [str(line["msg"]) for line in lines.lines]
    assert "closed etcd server" in messages
    assert not [message for message in messages if "did not finish in time" in message]
