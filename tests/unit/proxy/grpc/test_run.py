"""A whole proxy on real sockets, with TLS on both sides."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import silent_logger
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.embed.settings.errors import StartError
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.run import run_grpc_proxy
from etcdkit.transport.tls import Credentials, TlsSettings
from tests.support.certificates import Authority, Pair
from tests.support.harness import free_port, read_page
from tests.support.patience import PATIENCE_SECONDS, until, wait_until
from tests.unit.proxy.grpc.running_proxy import make_settings, running
from tests.unit.proxy.grpc.scripted_member import UNARY, scripted_member


def test_tls_on_both_sides(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")

    def side(pair: Pair) -> TlsSettings:
        return TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(authority.cert))

    # Every side wants to see a certificate of this authority.
    member_side, client_side = side(authority.issue("member")), side(authority.issue("proxy"))
    plain = authority.issue("plain", common_name="")

    async def run() -> None:
        log = silent_logger()
        async with scripted_member(tls=Credentials(member_side, log)) as member:
            settings = make_settings(endpoints=[member.address], member_tls=side(plain), client_tls=client_side)
            context = Credentials(side(plain), log).client_context()
            async with running(settings), AsyncRpcClient([settings.listen_address], ssl_context=context) as client:
                answer = await client.kv.get(b"a", timeout=PATIENCE_SECONDS)
                assert answer.header.revision == member.revision
            async with running(settings), AsyncRpcClient([settings.listen_address]) as client:
                with pytest.raises(EtcdError):  # It speaks no TLS.
                    await client.kv.get(b"a", timeout=0.5)

    asyncio.run(run())


def test_members_are_reached_with_the_files_of_the_moment(tmp_path: Path) -> None:
    """The proxy starts with an expired certificate and a CA that is not the members'. Both files are then replaced."""
    authority, old = Authority(tmp_path, "ca"), Authority(tmp_path, "old")
    served, shown = authority.issue("member"), authority.issue("proxy", common_name="", days=(-2, -1))
    member_side = TlsSettings(cert_file=str(served.cert), key_file=str(served.key), trusted_ca_file=str(authority.cert))
    proxy_side = TlsSettings(cert_file=str(shown.cert), key_file=str(shown.key), trusted_ca_file=str(old.cert))

    async def run() -> None:
        async with scripted_member(tls=Credentials(member_side, silent_logger())) as member:
            settings = make_settings(endpoints=[member.address], member_tls=proxy_side)
            async with running(settings), AsyncRpcClient([settings.listen_address]) as client:
                with pytest.raises(EtcdError, match="signed by unknown authority"):
                    await client.kv.put(b"a", b"", timeout=PATIENCE_SECONDS)
                authority.issue("proxy", common_name="")
                old.cert.write_bytes(authority.cert.read_bytes())
                assert (await client.kv.get(b"a", timeout=PATIENCE_SECONDS)).header.revision == member.revision

    asyncio.run(run())


@pytest.mark.slow
def test_the_given_endpoints_are_asked_when_all_known_members_are_gone(monkeypatch):
    listing = method.CLUSTER_MEMBER_LIST.path
    monkeypatch.setattr("tests.unit.proxy.grpc.scripted_member.UNARY", (*UNARY, listing))

    async def run():
        async with scripted_member() as balancer:
            async with running(make_settings(endpoints=[f"http://{balancer.address}"], sync_seconds=0.05)):
                for _ in range(2):
                    async with scripted_member(port=free_port()) as member:
                        found = rpc.MemberListResponse(members=[rpc.Member(clientURLs=[f"http://{member.address}"])])
                        balancer.answers[listing] = lambda _, found=found: found.SerializeToString()
                        await until(lambda: member.calls)

    asyncio.run(run())


@pytest.mark.slow
def test_member_list_health_check_and_registration_follow_the_members(monkeypatch):
    listing, grant = method.CLUSTER_MEMBER_LIST.path, method.LEASE_GRANT.path
    monkeypatch.setattr("tests.unit.proxy.grpc.scripted_member.UNARY", (*UNARY, listing, grant))

    def names(member, successor):
        found = rpc.MemberListResponse(members=[rpc.Member(clientURLs=[f"http://{successor.address}"])])
        member.answers[listing] = lambda _: found.SerializeToString()
        member.answers[grant] = lambda _: rpc.LeaseGrantResponse(ID=7, TTL=600).SerializeToString()
        member.answers[method.KV_PUT.path] = lambda _: b""

    def was_asked(member, path):
        return any(call[0] == path for call in member.calls)

    async def run():
        async with scripted_member() as first, scripted_member() as second, scripted_member() as third:
            for member, successor in (first, first), (second, third), (third, third):
                names(member, successor)
            registration = {"advertise_address": "127.0.0.1:1", "resolver_prefix": "p", "resolver_ttl_seconds": 600}
            settings = make_settings(endpoints=[f"http://{first.address}"], sync_seconds=0.05, **registration)
            async with running(settings):
                await until(lambda: first.streams)

                names(first, second)

                await until(lambda: third.streams and third.streams[0].received)
                assert not was_asked(third, grant), "the lease is kept"
                url = f"http://{settings.listen_address}/health"
                await asyncio.to_thread(wait_until, lambda: read_page(url, timeout=PATIENCE_SECONDS)[0] == 200)
                assert was_asked(third, method.KV_RANGE.path)
                third.streams[0].send(rpc.LeaseKeepAliveResponse(ID=7, TTL=0))
                await until(lambda: was_asked(third, method.KV_PUT.path))

    asyncio.run(run())


@pytest.mark.parametrize(
    ("changed", "text"),
    [
        ({"listen_address": "x"}, "listen tcp: address x: missing port in address"),
        ({"listen_address": "127.0.0.1:99999"}, "listen tcp: address 99999: invalid port"),
        ({"endpoints": []}, "etcdclient: no available endpoints"),
        ({"metrics_address": "x"}, "listen tcp: address : missing port in address"),
        ({"metrics_address": "https://127.0.0.1:1"}, "cannot listen on TLS for 127.0.0.1:1"),
    ],
)
def test_refused(changed: dict[str, Any], text: str) -> None:
    with pytest.raises(StartError) as caught:
        asyncio.run(run_grpc_proxy(make_settings(**changed), silent_logger()))

    assert str(caught.value).startswith(text)
