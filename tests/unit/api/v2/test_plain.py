"""Plain requests get what the application would answer, and those that it has to see are left to it."""

import asyncio
import json
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from etcdkit.api.ops.middleware import HttpMiddleware
from etcdkit.api.ops.web_guard import WebGuard
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.v2.exchange import HttpResponse
from etcdkit.api.v2.keys import Proposed
from etcdkit.api.v2.leader_since import LeaderSince
from etcdkit.api.v2.plain import PlainKeys
from etcdkit.embed.v2_api import build_v2_api
from etcdkit.server.server import Server
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.transport.http1.plain import PlainReader, PlainReply
from tests.support.event_loop import run
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.running_server import config_of, running_server
from tests.unit.api.v2.asking import V2Api
from tests.unit.api.v2.users import enable


class Connection:
    """A client of a server; requests are remembered as on a server."""

    def __init__(self, server: Server, middleware: HttpMiddleware | None = None, *, is_secure: bool = False) -> None:
        keys = build_v2_api(server, config_of(server), LeaderSince(server.raft), Traffic(time.monotonic)).keys
        assert keys is not None
        self._service = PlainKeys(
            keys,
            middleware or HttpMiddleware(V2Api(server)._app),
            server.recovered.v2store,
            lambda: server.service.is_stopped,
            Traffic(time.monotonic),
        )
        self._reader = PlainReader()
        self.written: list[bytes] = []
        self.finished = asyncio.Event()
        self.reply = PlainReply(self.written.append, is_secure=is_secure)
        self.reply.on_finished = self.finished.set

    def begin(self, method: str, target: str, form: bytes = b"", fields: str = "") -> bool:
        """Send a request; return whether it is answered without the application."""
        self.written.clear()
        self.finished.clear()
        fields += f"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {len(form)}\r\n" if form else ""
        data = f"{method} {target} HTTP/1.1\r\nHost: x\r\n{fields}\r\n".encode() + form
        request = self._reader.read(data)
        assert request is not None
        return self._service.serve(request, self.reply)

    async def ask(self, method: str, target: str, form: bytes = b"") -> tuple[str, Any]:
        """Return the head of the answer, and what its body says."""
        assert self.begin(method, target, form)
        await asyncio.wait_for(self.finished.wait(), PATIENCE_SECONDS)
        head, _, body = b"".join(self.written).partition(b"\r\n\r\n")
        return head.decode(), json.loads(body)


@asynccontextmanager
async def connected(directory: Path, **settings: Any) -> AsyncIterator[tuple[Server, Connection]]:
    async with running_server(directory, **settings) as (server, _):
        yield server, Connection(server)


def test_writes_and_reads(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path) as (_, client):
            created, answer = await client.ask("PUT", "/v2/keys/a", b"value=1")
            assert created.startswith("HTTP/1.1 201 Created\r\nAccess-Control-Allow-Methods: POST, GET")
            assert answer["node"]["value"] == "1"

            for value in ("1", "2"):
                # Again and again, from memory; until the key changes.
                answers = [await client.ask("GET", "/v2/keys/a") for _ in range(3)]
                assert [answer["node"]["value"] for _, answer in answers] == [value] * 3
                assert answers[0] == answers[1] == answers[2]
                await client.ask("PUT", "/v2/keys/a", b"value=2")

            missing, answer = await client.ask("GET", "/v2/keys/b")
            assert missing.startswith("HTTP/1.1 404 Not Found\r\n") and answer["errorCode"] == 100

    run(scenario())


def test_repeated_reads_are_counted(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path) as (server, client):
            await client.ask("PUT", "/v2/keys/a", b"value=1")
            before = server.recovered.v2store.stats.gets_success
            for _ in range(3):
                await client.ask("GET", "/v2/keys/a")
            assert server.recovered.v2store.stats.gets_success == before + 3

    run(scenario())


def test_a_member_that_has_failed_repeats_no_answers(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path) as (server, client):
            await client.ask("PUT", "/v2/keys/a", b"value=1")
            await client.ask("GET", "/v2/keys/a")
            server.raft_loop.fail(OSError("no disk"))
            _, answer = await client.ask("GET", "/v2/keys/a")
            assert answer["cause"] == "etcdserver: server stopped"

    run(scenario())


def test_time_goes_on_for_a_key_that_expires(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    now_ns = time.time_ns()
    monkeypatch.setattr(time, "time_ns", lambda: now_ns)

    async def scenario() -> None:
        async with connected(tmp_path) as (server, client):
            nonlocal now_ns
            await client.ask("PUT", "/v2/keys/a", b"value=1&ttl=100")
            for left in (90, 80):
                now_ns += 10 * 10**9
                _, answer = await client.ask("GET", "/v2/keys/a")
                assert answer["node"]["ttl"] in (left, left + 1)

    run(scenario())


def test_a_wait(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path) as (server, waiting):
            writing = Connection(server)
            assert waiting.begin("GET", "/v2/keys/a?wait=true")
            assert waiting.written[0].startswith(b"HTTP/1.1 200 OK\r\n") and not waiting.finished.is_set()

            await writing.ask("PUT", "/v2/keys/a", b"value=1")
            await asyncio.wait_for(waiting.finished.wait(), PATIENCE_SECONDS)
            assert b'"value":"1"' in waiting.written[-1] and waiting.written[-1].endswith(b"\r\n0\r\n\r\n")

            _, answer = await writing.ask("GET", "/v2/keys/a")
            index = answer["node"]["modifiedIndex"]
            assert waiting.begin("GET", f"/v2/keys/a?wait=true&waitIndex={index}")
            assert waiting.finished.is_set()  # it has happened already

    run(scenario())


def test_who_hangs_up_is_forgotten(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path) as (server, client):
            client.begin("GET", "/v2/keys/a?wait=true")
            assert server.recovered.v2store.watchers.count == 1
            client.reply.lose()
            assert server.recovered.v2store.watchers.count == 0

    run(scenario())


@pytest.mark.parametrize(
    ("target", "fields"),
    [
        ("/v2/keysx", ""),
        ("/v2/members", ""),
        ("/v2/keys/a?wait=true&stream=true", ""),
        ("/v2/keys/a?wait=true&%73tream=true", ""),
        ("/v2/keys/a", "Origin: http://page\r\n"),
    ],
)
def test_what_is_left_to_the_application(target: str, fields: str, tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path) as (_, client):
            assert not client.begin("GET", target, fields=fields)
            assert not client.reply.is_open and not client.written

    run(scenario())


def test_users_are_checked_by_the_application(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path, bcrypt_cost=4) as (server, client):
            await client.ask("PUT", "/v2/keys/a", b"value=1")
            await client.ask("GET", "/v2/keys/a")
            await enable(V2Api(server))
            assert not client.begin("GET", "/v2/keys/a")  # though its answer was remembered

    run(scenario())


def test_unknown_hosts_get_nothing_without_tls(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            middleware = HttpMiddleware(V2Api(server)._app, guard=WebGuard(whitelist=("member",)))
            secure, plain = (Connection(server, middleware, is_secure=is_secure) for is_secure in (True, False))
            plain._reader = secure._reader  # what a server remembers it does for all connections
            await secure.ask("PUT", "/v2/keys/a", b"value=1")
            await secure.ask("GET", "/v2/keys/a")
            assert not plain.begin("GET", "/v2/keys/a")

    run(scenario())


def test_a_browser_is_left_to_the_guard(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with connected(tmp_path) as (_, client):
            await client.ask("PUT", "/v2/keys/a", b"value=1")
            await client.ask("GET", "/v2/keys/a")
            assert not client.begin("GET", "/v2/keys/a", fields="Accept-Language:\r\n")

    run(scenario())


def test_a_bug_in_a_response_is_answered(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, _):
            handler = build_v2_api(server, config_of(server), LeaderSince(server.raft), Traffic(time.monotonic)).keys
            assert handler is not None
            responses: list[HttpResponse] = []
            proposed = Proposed(handler, False)
            proposed.respond = responses.append

            with pytest.raises(AssertionError):
                proposed.finish(V2Answer(1, None))

            assert [response.status for response in responses] == [500]

    run(scenario())
