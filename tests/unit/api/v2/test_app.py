"""Requests and answers of the v2 API; tests/compat/v2/test_v2_keys_real.py compares them with the real etcd's."""

import json
from pathlib import Path

from tests.support.event_loop import run, until
from tests.unit.api.v2.asking import events_of, open_v2


def test_a_key_is_written_and_read(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            written = await v2.ask("PUT", "/v2/keys/a%20b/%C3%A9%2Fx", b"value=Hello+world")
            read = await v2.ask("GET", "/v2/keys/a%20b/%C3%A9/x")

            assert (written.status, read.status) == (201, 200)
            assert json.loads(read.body)["node"]["key"] == "/a b/é/x"
            assert json.loads(read.body)["node"]["value"] == "Hello world"
            assert int(read.headers["content-length"]) == len(read.body)

    run(scenario())


def test_a_wait_ends_with_the_first_event(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            client, answering = v2.begin("GET", "/v2/keys/dir?wait=true&recursive=true")
            await until(lambda: client.status == 200)
            assert client.body == b""
            await v2.ask("PUT", "/v2/keys/other", b"value=1")
            await v2.ask("PUT", "/v2/keys/dir/a", b"value=2")
            await answering

            (event,) = events_of(client)
            assert event["node"]["key"] == "/dir/a"
            assert v2.server.recovered.v2store.watchers.count == 0

    run(scenario())


def test_a_stream_goes_on_until_its_client_hangs_up(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            client, answering = v2.begin("GET", "/v2/keys/a?wait=true&stream=true")
            await until(lambda: client.status == 200)
            for value in range(3):
                await v2.ask("PUT", "/v2/keys/a", b"value=%d" % value)
            await until(lambda: len(events_of(client)) == 3)
            assert not answering.done()
            client.hang_up()
            await answering

            assert [event["node"]["value"] for event in events_of(client)] == ["0", "1", "2"]
            assert v2.server.recovered.v2store.watchers.count == 0

    run(scenario())


def test_what_is_not_there(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            for path in ("/v2", "/v2/keysx", "/v2/stats", "/v2/stats/", "/v2/stats/other", "/v2/machines/"):
                reply = await v2.ask("GET", path)
                assert (reply.status, reply.body) == (404, b"404 page not found\n"), path

    run(scenario())
