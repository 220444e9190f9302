"""Tokens of clients that stay: they expire, and a member that starts again knows none. Commands go on with new ones."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Final
from urllib.request import urlopen

import pytest

from etcdkit import AsyncClient, Client, EtcdError
from etcdkit.client.core.attempts import TOKENS_MAX
from etcdkit.client.rpc import RpcClient, method
from etcdkit.client.rpc.client import Login
from etcdkit.pb import rpc_pb2 as rpc
from tests.e2e.followers import Follower
from tests.e2e.python_followers import FollowerThread
from tests.support.compat.auth_matrix import CHEAP
from tests.support.compat.proxies import running_proxy
from tests.support.harness import EtcdProcess, free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

TOKENS: Final = ("--auth-token=simple", "--auth-token-ttl=2")
# It is renewed every 3.2 s (see `followers`), when the token has expired: members look for expired ones every second.
LEASE_SECONDS: Final = 9600


def test_commands_renew_their_tokens(tmp_path: Path) -> None:
    ports = free_port(), free_port()

    def start() -> EtcdProcess:
        return start_etcd(
            tmp_path, client_port=ports[0], peer_port=ports[1], binary=ours_binary("etcd"), flags=(*TOKENS, *CHEAP)
        )

    with ExitStack() as stack:
        with start() as member, RpcClient([member.endpoint]) as client:
            lease = client.lease.grant(LEASE_SECONDS).ID
            enable_authentication(client)

            def follow(*words: str, lines: str = "") -> Follower:
                arguments = (f"--endpoints={member.endpoint}", "--user=root:pw", *words)
                return stack.enter_context(Follower(tmp_path / f"{'-'.join(words)}.out", *arguments, lines=lines))

            watches = [follow("watch", "k", "--rev=1"), follow("watch", "-i", lines="watch k --rev=1\n")]
            renewing = follow("lease", "keep-alive", f"{lease:x}")
            user = stack.enter_context(Client(member.endpoint, user="root", password="pw", timeout=PATIENCE_SECONDS))
            thread = FollowerThread(user, "k")
            renewing.wait_lines(2)
        with start(), RpcClient([member.endpoint], user=b"root", password=b"pw") as client:
            client.kv.put(b"k", b"v", timeout=PATIENCE_SECONDS)
            for watch in watches:
                assert watch.wait_lines(3) == ["PUT", "k", "v"]
            thread.wait_seen(["v"])
            assert set(renewing.wait_lines(3)) == {f"lease {lease:016x} keepalived with TTL({LEASE_SECONDS})"}


@pytest.fixture
def endpoint_with_password(tmp_path):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), flags=CHEAP) as member:
        with RpcClient([member.endpoint]) as client:
            enable_authentication(client)
        yield member.endpoint


def test_a_token_is_renewed_for_the_calls_that_3_5_refuses_with_another_text(endpoint_with_password):
    with RpcClient([endpoint_with_password], user=b"root", password=b"pw", login=Login(b"expired.1")) as client:
        assert client.call(method.MAINTENANCE_HASH_KV, rpc.HashKVRequest(), PATIENCE_SECONDS).hash


def test_a_stream_is_opened_again_if_its_new_token_is_refused(endpoint_with_password, monkeypatch):
    """Go's 3.5 can refuse a token that another member has just given."""
    with RpcClient([endpoint_with_password], user=b"root", password=b"pw") as client:
        log_in = client.authenticate

        def authenticate(timeout):
            if unknown:
                client._login.token = unknown.pop()
            else:
                log_in(timeout)

        monkeypatch.setattr(client, "authenticate", authenticate)
        unknown = [b"unknown.1"] * (TOKENS_MAX - 1)
        assert sum(len(part.blob) for part in client.maintenance.snapshot()) > 0
        unknown = [b"unknown.1"] * TOKENS_MAX
        with pytest.raises(EtcdError, match="auth: invalid auth token"):
            list(client.maintenance.snapshot())


def test_a_new_token_goes_first_to_the_member_that_gave_it(endpoint_with_password, tmp_path_factory):
    """Two clusters stand for upstream members that have not applied each other's logins yet."""
    with start_etcd(tmp_path_factory.mktemp("other"), binary=ours_binary("etcd"), flags=CHEAP) as other:
        with RpcClient([other.endpoint]) as client:
            enable_authentication(client)
        endpoints = [endpoint_with_password, other.endpoint]
        with RpcClient(endpoints, user=b"root", password=b"pw", command_timeout=PATIENCE_SECONDS) as client:
            assert [client.kv.put(b"k", b"v").header.revision for _ in range(3)] == [2, 3, 4]
            assert next(iter(client.maintenance.snapshot())).blob

        async def put_with_expired_tokens():  # here the member that has refused a token gets the next login
            async with AsyncClient(endpoints, user="root", password="pw", timeout=PATIENCE_SECONDS) as client:
                for _ in range(5):
                    await client.put("k", "v")
                    client._login.token = b"expired.1"

        asyncio.run(put_with_expired_tokens())


@pytest.mark.parametrize("members", [2, 3])
def test_a_member_that_refuses_its_own_tokens_is_left(endpoint_with_password, monkeypatch, members):
    """Upstream 3.5.1 does so if it has learned from a snapshot that authentication is on."""
    with RpcClient([endpoint_with_password] * members, user=b"root", password=b"pw") as client:
        log_in, prepare = client.authenticate, client._prepare

        def authenticate(timeout):  # as on a new thread, which begins with the first endpoint
            log_in(timeout)
            client._login.issuer = 0

        def spoil_token(*arguments, **options):
            connection, _ = prepare(*arguments, **options)
            if connection.place == 0:
                client._login.token = b"unknown.1"
            return connection, client._login.token

        monkeypatch.setattr(client, "authenticate", authenticate)
        monkeypatch.setattr(client, "_prepare", spoil_token)
        assert client.kv.put(b"k", b"v", timeout=PATIENCE_SECONDS).header.revision == 2


def test_a_lock_waiter_logs_in_again_if_the_grpc_proxy_ends_its_watch(tmp_path):
    etcd, proxy = ours_binary("etcd"), f"127.0.0.1:{free_port()}"
    login = {"user": "root", "password": "pw", "timeout": PATIENCE_SECONDS}

    def are_both_watching():
        with urlopen(f"{member.client_url}/metrics") as response:
            return b"\netcd_debugging_mvcc_watcher_total 2\n" in response.read()

    with start_etcd(tmp_path, binary=etcd, flags=CHEAP) as member, ThreadPoolExecutor() as threads:
        flags = ["grpc-proxy", "start", f"--listen-addr={proxy}", f"--endpoints={member.endpoint}"]
        with (
            running_proxy(etcd, flags, tmp_path / "proxy.log", ready="started gRPC proxy"),
            Client(member.endpoint, **login) as holder,
            Client(proxy, **login) as waiter,
            RpcClient([member.endpoint]) as admin,
        ):
            with holder.lock("job"):
                acquired = threads.submit(waiter.lock("job").acquire, timeout=PATIENCE_SECONDS)
                wait_until(are_both_watching, "the holder and the waiter watch")
                enable_authentication(admin)
            assert acquired.result()


def enable_authentication(client: RpcClient) -> None:
    client.call(method.USER_ADD, rpc.AuthUserAddRequest(name=b"root", password=b"pw"))
    client.call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=b"root", role=b"root"))
    client.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
