"""Discovery services with TLS and authentication, 3.5.1's and ours; through proxies, with and without TLS.

A member that is told to discover its cluster through them is started as a process and ends up in a cluster of its own.
"""

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.discovery.v2 import V2Discovery
from tests.compat.discovery.tls_service import (
    READY,
    Service,
    run_member_until,
    running_proxy,
    running_service,
    start_member,
)
from tests.compat.security.tls_member import start_secure
from tests.support.certificates import Authority
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

SERVICES = ("ours", "real")


@pytest.fixture(scope="module")
def v2_service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    with running_service(tmp_path_factory.mktemp("v2")) as service:
        yield service


@pytest.fixture(scope="module", params=SERVICES)
def v3_service(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    """It wants certificates of its clients, and a password."""
    folder = tmp_path_factory.mktemp("v3")
    authority = Authority(folder, "ca")
    pair = authority.issue("server", common_name="")
    flags = [*pair.flags(), "--client-cert-auth", f"--trusted-ca-file={authority.cert}"]
    with start_secure(folder, request.param, flags) as etcd:
        service = Service(etcd, authority, pair)
        service.ctl("user", "add", "root", "--new-user-password=secret")
        service.ctl("user", "grant-role", "root", "root")
        service.ctl("auth", "enable")
        yield service


# ---- proxies


@pytest.mark.parametrize("kind", ["no proxy", "http", "https"])
def test_v2_keys_by_https(v2_service: Service, monkeypatch: pytest.MonkeyPatch, kind: str) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(v2_service.authority.cert))
    url = v2_service.make_v2_token(f"by-{kind.replace(' ', '-')}")

    async def join(proxy: str) -> tuple[list[str], int]:
        return await V2Discovery(url, proxy, 10, silent_logger(), backoff_unit_seconds=0.01).join("m=http://m:1")

    async def scenario() -> None:
        if kind == "no proxy":
            assert await join("") == (["m=http://m:1"], 1)
            return
        async with running_proxy(v2_service.pair if kind == "https" else None) as proxy:
            assert await join(proxy.url) == (["m=http://m:1"], 1)
            assert set(proxy.asked) == {f"CONNECT 127.0.0.1:{v2_service.etcd.port} HTTP/1.1"}
            assert all("Proxy-Authorization: Basic dTpwIHc=\r\n" in head for head in proxy.heads)

    asyncio.run(scenario())
    assert v2_service.v2_registrations(url) == ["m=http://m:1"]


def test_a_service_that_nobody_vouches_for_is_not_believed(v2_service: Service, tmp_path: Path) -> None:
    url = v2_service.make_v2_token("not-believed")
    log = run_member_until("failed to get from discovery server", tmp_path, {}, f"--discovery={url}")
    assert "certificate" in log.read_text()
    assert v2_service.v2_registrations(url) == []


# ---- whole members


def test_a_member_founds_its_cluster_through_v2_keys(v2_service: Service, tmp_path: Path) -> None:
    url = v2_service.make_v2_token("whole")
    run_member_until(READY, tmp_path, {"SSL_CERT_FILE": str(v2_service.authority.cert)}, f"--discovery={url}")


@pytest.mark.parametrize(
    "user", [("--discovery-user=root:secret",), ("--discovery-user=root", "--discovery-password=secret")]
)
@pytest.mark.parametrize("trust", ["cacert", "skip-verify"])
def test_a_member_founds_its_cluster_through_v3_keys(
    v3_service: Service, tmp_path: Path, user: tuple[str, ...], trust: str
) -> None:
    token = f"{trust}-{len(user)}"
    v3_service.ctl("put", f"/_etcd/registry/{token}/_config/size", "1", user="root:secret")
    client = v3_service.authority.issue(f"client-{token}", common_name="")
    trusting = (
        f"--discovery-cacert={v3_service.authority.cert}"
        if trust == "cacert"
        else "--discovery-insecure-skip-tls-verify=true"
    )
    run_member_until(
        READY,
        tmp_path,
        {},
        f"--discovery-endpoints={v3_service.url}",
        f"--discovery-token={token}",
        f"--discovery-cert={client.cert}",
        f"--discovery-key={client.key}",
        trusting,
        *user,
    )
    assert "m=http://127.0.0.1:" in v3_service.ctl(
        "get", "--prefix", f"/_etcd/registry/{token}/members/", user="root:secret"
    )


@pytest.mark.parametrize(
    ("missing", "text"),
    [
        ("cacert", "certificate signed by unknown authority"),
        ("cert", "retrying of unary invoker failed"),
        ("user", "permission denied"),
    ],
)
def test_who_lacks_something_waits(v3_service: Service, tmp_path: Path, missing: str, text: str) -> None:
    token = f"lacks-{missing}"
    v3_service.ctl("put", f"/_etcd/registry/{token}/_config/size", "1", user="root:secret")
    client = v3_service.authority.issue(f"client-{token}", common_name="")
    flags = {
        "cacert": [f"--discovery-cacert={v3_service.authority.cert}"],
        "cert": [f"--discovery-cert={client.cert}", f"--discovery-key={client.key}"],
        "user": ["--discovery-user=root:secret"],
    }
    given = [flag for name, those in flags.items() if name != missing for flag in those]
    log = run_member_until(
        "retry connecting to discovery service",
        tmp_path,
        {},
        f"--discovery-endpoints={v3_service.url}",
        f"--discovery-token={token}",
        *given,
    )
    assert text in log.read_text()


def test_files_that_are_no_good_are_refused(tmp_path: Path) -> None:
    member = start_member(
        tmp_path, {}, "--discovery-endpoints=127.0.0.1:1", "--discovery-token=t", f"--discovery-cacert={tmp_path}/none"
    )
    assert member.process.wait(PATIENCE_SECONDS) == 1
    assert f"open {tmp_path}/none: no such file or directory" in member.log_path.read_text()
