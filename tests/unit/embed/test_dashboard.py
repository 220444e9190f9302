"""The dashboard on a member's client port."""

import asyncio
import json
import shutil
from pathlib import Path

import pytest

from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.api.dashboard.member_route import MemberAddress
from etcdkit.base.errors import EtcdError
from etcdkit.base.log import silent_logger
from etcdkit.base.version import RELEASE
from etcdkit.client.rpc.method import MAINTENANCE_STATUS
from etcdkit.embed.dashboard import make_peer_channels
from etcdkit.embed.settings.config import Config
from etcdkit.embed.tls import MemberTls
from etcdkit.embed.web_guard import known_hosts
from etcdkit.pb import rpc_pb2
from etcdkit.pb.member_identity import MemberIdentity
from etcdkit.transport.http1.fetch import HttpAnswer, fetch
from tests.support.certificates import Authority
from tests.support.event_loop import run
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.running_server import running_services
from tests.unit.embed.served_ports import served


@pytest.mark.parametrize(("setting", "status"), [("loopback", 200), ("true", 200), ("false", 404)])
def test_it_can_be_turned_off(tmp_path: Path, setting: str, status: int) -> None:
    async def scenario() -> None:
        async with running_services(tmp_path, enable_dashboard=setting) as (_, services):
            async with served(services.muxes[0]) as address:

                async def get(path: str, **more: str) -> HttpAnswer:
                    return await fetch(f"http://{address}{path}", headers=more, timeout_seconds=PATIENCE_SECONDS)

                assert (await get("/dashboard")).status == (308 if status == 200 else status)
                assert (await get("/dashboard/")).status == status
                assert (await get("/health")).status == 200
                if status == 200:
                    answer = await fetch(
                        f"http://{address}/dashboard/api/overview",
                        method="POST",
                        headers={"X-Etcd-Dashboard": "1"},
                        timeout_seconds=PATIENCE_SECONDS,
                    )
                    assert b'"puts":' in answer.body and b"Healthy:" in answer.body
                    assert json.loads(answer.body)["members"][0]["release"] == RELEASE

    run(scenario())


def test_names_of_the_member() -> None:
    config = Config(
        advertise_client_urls=("https://etcd.example:2379", "http://10.0.0.1:2379"),
        listen_client_urls=("http://0.0.0.0:2379",),
        host_whitelist=("*", "other.example"),
    )
    assert known_hosts(config) == {"etcd.example", "10.0.0.1", "0.0.0.0", "other.example"}


@pytest.mark.parametrize(
    ("change", "reason"),
    [("revoked", "revoked"), ("renamed", "authentication failed"), ("untrusted", "unknown authority")],
)
def test_other_members_must_have_a_certificate_that_peers_accept(tmp_path: Path, change: str, reason: str) -> None:
    """The page's token goes to them. The rules are those of the moment, also when a kept channel connects again."""
    authority = Authority(tmp_path, "ca")
    own, other = authority.issue("own", common_name="member"), authority.issue("other", common_name="member")
    crl, trusted = authority.revoke(tmp_path / "crl", []), Path(shutil.copy(authority.cert, tmp_path / "trusted"))
    asking = Config(
        peer_cert_file=str(own.cert),
        peer_key_file=str(own.key),
        peer_trusted_ca_file=str(trusted),
        peer_crl_file=str(crl),
        peer_cert_allowed_cn="member",
    )
    asked = {
        "listen_peer_urls": ("https://127.0.0.1:0",),
        "peer_cert_file": str(other.cert),
        "peer_key_file": str(other.key),
    }

    async def scenario() -> None:
        log = silent_logger()
        peers = make_peer_channels(MemberTls(asking, log, asyncio.get_running_loop()), log)
        async with running_services(tmp_path, **asked) as (server, services):
            identity = MemberIdentity(cluster_id=server.cluster_id, member_id=7)
            calls = MemberCalls(None, identity, peers, None, has_v2_keys=False, token="", address="127.0.0.1:1")
            async with served(services.muxes[0]) as client_address, served(services.muxes[1]) as peer_address:
                member = rpc_pb2.Member(ID=server.member_id, peerURLs=[f"https://{peer_address}"])
                await calls.call(MAINTENANCE_STATUS, rpc_pb2.StatusRequest(), member)
                (await peers.connect(MemberAddress(member.peerURLs[0], is_peer=True))).close()
                if change == "untrusted":
                    shutil.copy(Authority(tmp_path, "new").cert, trusted)
                else:
                    member.clientURLs.append(f"http://{client_address}")
                if change == "revoked":
                    authority.revoke(crl, [other])
                if change == "renamed":
                    authority.issue("stranger").move_to(other)
                with pytest.raises(EtcdError, match=reason):
                    await calls.call(MAINTENANCE_STATUS, rpc_pb2.StatusRequest(), member)

    run(scenario())
