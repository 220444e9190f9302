"""Both clients: which calls they make again, and when they ask for a token."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import aclosing
from typing import Any

import pytest

from etcdkit.base.errors import AuthOldRevision, EtcdError, InvalidAuthToken, PermissionDenied, UserEmpty
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.method import KV_PUT, SNAPSHOT_PATH, WATCH_PATH
from etcdkit.pb.rpc_pb2 import PutRequest, PutResponse

Put = Callable[[list[EtcdError], bytes], PutResponse]


def put(failures: list[EtcdError], user: bytes) -> PutResponse:
    """Put with a client whose first attempts fail like this."""
    with RpcClient(user=user) as client:
        client._attempt = lambda path, body, deadline: _answer(failures)  # type: ignore[method-assign]
        return client.call(KV_PUT, PutRequest(key=b"a"))


def put_async(failures: list[EtcdError], user: bytes) -> PutResponse:
    async def attempt(path: bytes, body: bytes, deadline: float | None) -> bytes:
        return _answer(failures)

    async def scenario() -> PutResponse:
        async with AsyncRpcClient(user=user) as client:
            client._attempt = attempt  # type: ignore[method-assign]
            return await client.call(KV_PUT, PutRequest(key=b"a"))

    return asyncio.run(scenario())


def _answer(failures: list[EtcdError]) -> bytes:
    if failures:
        raise failures.pop()
    return b""


@pytest.mark.parametrize("call", [put, put_async])
def test_a_write_is_repeated_while_users_are_changed(call: Put) -> None:
    """Who shows a certificate has no token to renew."""
    assert call([AuthOldRevision()] * 3, b"") == PutResponse()


@pytest.mark.parametrize("call", [put, put_async])
@pytest.mark.parametrize("kind", [InvalidAuthToken, PermissionDenied])
def test_other_refusals_are_final(call: Put, kind: type[EtcdError]) -> None:
    with pytest.raises(kind):
        call([kind()], b"")


@pytest.mark.parametrize("call", [put, put_async])
@pytest.mark.parametrize("kind", [InvalidAuthToken, UserEmpty])
def test_a_call_is_retried_with_a_few_new_tokens(call: Put, kind: type[EtcdError]) -> None:
    assert call([kind()] * 2, b"root") == PutResponse()
    with pytest.raises(kind):
        call([kind()] * 3, b"root")


def test_streams_that_start_together_share_a_token(monkeypatch: pytest.MonkeyPatch) -> None:
    """A thousand watches that go on at another member must not check a thousand passwords there."""
    used: list[bytes] = []

    class Connected:
        channel: Any = None

        async def wait_stream_channel(self, until):
            return self

        async def stream(self, path: bytes, metadata: Sequence[tuple[bytes, bytes]]) -> Connected:
            used.append(dict(metadata)[b"token"])
            return self

    async def run() -> None:
        connected = Connected()
        connected.channel = connected
        client = AsyncRpcClient(user=b"root", password=b"pw")
        tokens = (b"%d" % number for number in range(9))

        async def authenticate(timeout: float | None) -> None:
            await asyncio.sleep(0)
            client._login.token = next(tokens)

        async def connect(deadline: float | None, *, is_call: bool) -> Connected:
            return connected

        monkeypatch.setattr(client, "authenticate", authenticate)
        monkeypatch.setattr(client, "connected", connect)
        await asyncio.gather(*(client.open_stream(b"") for _ in range(5)))
        await client.open_stream(b"")

    asyncio.run(run())
    assert used == [b"0"] * 5 + [b"1"]


@pytest.mark.parametrize(("path", "finished"), [(SNAPSHOT_PATH, ["finish"]), (WATCH_PATH, [])])
def test_a_stream_ends_with_its_generator(path: bytes, finished: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    """A watch must stay open for requests: etcd's gRPC proxy ends it otherwise."""
    done: list[str] = []

    class Opened:
        async def write(self, message: bytes) -> None:
            done.append("write")

        def finish_writing(self) -> None:
            done.append("finish")

        async def read(self) -> bytes:
            return b"part"

        def cancel(self) -> None:
            done.append("cancel")

    async def open_stream(path: bytes, deadline: float | None, *, needs_leader: bool) -> Opened:
        return Opened()

    async def run() -> None:
        client = AsyncRpcClient()
        monkeypatch.setattr(client, "open_stream", open_stream)
        async with aclosing(client.read_stream(path, PutRequest())) as messages:
            assert await anext(messages) == b"part"
            assert done == ["write", *finished]

    asyncio.run(run())
    assert done == ["write", *finished, "cancel"]
