"""Discovery by DNS, with a name server of the test's own on a real socket."""

import asyncio
import io
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import dns.asyncresolver
import dns.exception
import dns.name
import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.discovery.dns import find_cluster_in_dns
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.transport.srv import Dns, LookupFailed, read_resolver
from tests.support.name_server import NameServer

DOMAIN = "example.test"
OWN = "http://127.0.0.2:2380"


@asynccontextmanager
async def resolving(records: dict[str, list[str]]) -> AsyncIterator[tuple[dns.asyncresolver.Resolver, NameServer]]:
    loop = asyncio.get_running_loop()
    transport, server = await loop.create_datagram_endpoint(lambda: NameServer(records), local_addr=("127.0.0.1", 0))
    resolver = dns.asyncresolver.Resolver(configure=False)
    resolver.nameservers = ["127.0.0.1"]
    resolver.domain = dns.name.root  # and not that of this machine's name
    resolver.port = transport.get_extra_info("sockname")[1]
    try:
        yield resolver, server
    finally:
        transport.close()


def find(records: dict[str, list[str]], **settings: Any) -> tuple[dict[str, tuple[str, ...]], list[str]]:
    async def run() -> tuple[dict[str, tuple[str, ...]], list[str]]:
        config = Config(**{"name": "me", "discovery_srv": DOMAIN, "initial_advertise_peer_urls": (OWN,), **settings})
        async with resolving(records) as (resolver, server):
            return await find_cluster_in_dns(config, silent_logger(), Dns(resolver)), server.asked

    return asyncio.run(run())


HOSTS = {f"m{number}.{DOMAIN} A": [f"127.0.0.{number}"] for number in (1, 2, 3)}
PLAIN = f"_etcd-server._tcp.{DOMAIN} SRV"
SECURE = f"_etcd-server-ssl._tcp.{DOMAIN} SRV"


def srv(*numbers: int, port: int = 2380) -> list[str]:
    return [f"{number} 0 {port} m{number}.{DOMAIN}." for number in numbers]


def test_members_get_numbers_and_this_one_its_name() -> None:
    members, _ = find({PLAIN: srv(3, 1, 2), **HOSTS})

    assert members == {
        "0": (f"http://m1.{DOMAIN}:2380",),
        "me": (f"http://m2.{DOMAIN}:2380",),
        "1": (f"http://m3.{DOMAIN}:2380",),
    }


def test_of_equal_priority_the_heavier_comes_first() -> None:
    members, _ = find({PLAIN: [*srv(2), f"5 1 1 m1.{DOMAIN}.", f"5 9 1 m3.{DOMAIN}."], **HOSTS})

    assert members["0"] == (f"http://m3.{DOMAIN}:1",)


def test_both_kinds_of_records_count() -> None:
    members, _ = find({PLAIN: srv(2), SECURE: srv(1, port=2381), **HOSTS})

    assert members == {"me": (f"http://m2.{DOMAIN}:2380",), "0": (f"https://m1.{DOMAIN}:2381",)}


def test_the_suffix_of_the_service() -> None:
    records = {f"_etcd-server-x._tcp.{DOMAIN} SRV": srv(2), **HOSTS}

    members, asked = find(records, discovery_srv_name="x")

    assert members == {"me": (f"http://m2.{DOMAIN}:2380",)}
    assert f"_etcd-server-ssl-x._tcp.{DOMAIN} SRV" in asked


@pytest.mark.parametrize(("state", "names"), [("existing", ["0", "me"]), ("new", ["0", "1", "me"])])
def test_only_a_founder_keeps_a_host_that_has_no_address(state: str, names: list[str]) -> None:
    members, _ = find({PLAIN: [*srv(1, 2), f"9 0 1 gone.{DOMAIN}."], **HOSTS}, initial_cluster_state=state)

    assert sorted(members) == names


NO_HOST = (
    "error setting up initial cluster: "
    f"error querying DNS SRV records for _etcd-server-ssl lookup _etcd-server-ssl._tcp.{DOMAIN}: no such host; "
    f"error querying DNS SRV records for _etcd-server lookup _etcd-server._tcp.{DOMAIN}: no such host"
)


@pytest.mark.parametrize(
    ("records", "text"),
    [
        ({}, NO_HOST),
        ({f"_etcd-server._tcp.{DOMAIN} A": ["127.0.0.1"]}, NO_HOST),
        (
            {PLAIN: srv(1), **HOSTS},
            'error setting up initial cluster: cannot find local etcd member "me" in SRV records',
        ),
    ],
)
def test_clusters_that_are_not_there(records: dict[str, list[str]], text: str) -> None:
    with pytest.raises(StartError) as caught:
        find(records)
    assert str(caught.value) == text


def test_this_member_with_another_scheme_than_it_advertises() -> None:
    with pytest.raises(StartError) as caught:
        find({SECURE: srv(2), **HOSTS})
    assert (
        f"bootstrap at https://m2.{DOMAIN}:2380 from DNS for etcd-server-ssl has scheme mismatch "
        f"with expected peer {OWN}"
    ) in str(caught.value)


def test_a_name_server_that_is_not_there() -> None:
    async def run() -> None:
        async with resolving({}) as (resolver, _):
            pass
        config = Config(name="me", discovery_srv=DOMAIN, initial_advertise_peer_urls=(OWN,))
        with pytest.raises(StartError, match="error querying DNS SRV records for _etcd-server"):
            await find_cluster_in_dns(config, silent_logger(), Dns(resolver, seconds_max=0.1))

    asyncio.run(run())


@pytest.mark.parametrize(
    ("options", "name", "asked"),
    [
        ("search a.test b.test c.test\noptions ndots:5", "_s._tcp.etcd", [".a.test", ".b.test"]),
        ("search a.test b.test c.test", "_s._tcp.etcd", ["", ".a.test", ".b.test"]),
        ("domain b.test", "_s._tcp.etcd", ["", ".b.test"]),
        ("search a.test\noptions ndots:5", "_s._tcp.etcd.b.test.", [".b.test"]),
    ],
)
def test_the_search_list(options: str, name: str, asked: list[str]) -> None:
    """The name in a.test exists, but without such records."""
    records = {"_s._tcp.etcd.a.test A": ["127.0.0.1"], "_s._tcp.etcd.b.test SRV": srv(1)}

    async def run() -> None:
        async with resolving(records) as (resolver, server):
            resolver.read_resolv_conf(io.StringIO(f"nameserver 127.0.0.1\n{options}\n"))
            (target,) = await Dns(resolver).find_targets(name)
        assert target.host == f"m1.{DOMAIN}"
        assert list(dict.fromkeys(server.asked)) == [f"_s._tcp.etcd{suffix} SRV" for suffix in asked]

    asyncio.run(run())


def test_the_search_goes_on_after_a_domain_that_gets_no_answer():
    async def run():
        async with resolving({"_s._tcp.etcd.test SRV": srv(1)}) as (resolver, _):
            resolver.read_resolv_conf(io.StringIO("nameserver 127.0.0.1\nsearch silent.test\noptions ndots:5\n"))
            resolve = resolver.resolve

            async def resolve_unless_silent(name, *arguments, **options):
                if name.endswith(".silent.test."):
                    raise dns.exception.Timeout
                return await resolve(name, *arguments, **options)

            resolver.resolve = resolve_unless_silent
            (target,) = await Dns(resolver).find_targets("_s._tcp.etcd.test")
            assert target.host == f"m1.{DOMAIN}"
            with pytest.raises(LookupFailed, match="timed out"):
                await Dns(resolver).find_targets("_other._tcp.etcd.test")

    asyncio.run(run())


@pytest.mark.parametrize(
    ("content", "servers", "search"),
    [
        (b"nameserver dns.example\nnameserver 10.0.0.1 # first\nnameserver\n", ["10.0.0.1"], []),
        (b"# f\xfcr uns\r\nnameserver fe80::1\r\nsearch a.test\r\ndomain a..b\r\n", ["fe80::1"], ["a.test."]),
        (b"search a.test b.test\n", ["127.0.0.1", "::1"], ["a.test.", "b.test."]),
        (None, ["127.0.0.1", "::1"], []),
    ],
)
def test_invalid_lines_of_resolv_conf_are_skipped(tmp_path, content, servers, search):
    if content is not None:
        (tmp_path / "resolv.conf").write_bytes(content)

    resolver = read_resolver(tmp_path / "resolv.conf")

    assert (resolver.nameservers, list(map(str, resolver.search))) == (servers, search)
