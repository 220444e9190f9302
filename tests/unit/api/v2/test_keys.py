import json
from pathlib import Path

from etcdkit.state.v2store.event import EVENT_HISTORY_MAX
from tests.support.event_loop import run
from tests.unit.api.v2.asking import events_of, open_v2


def test_errors_have_their_number_status_and_index(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            await v2.ask("PUT", "/v2/keys/dir", b"dir=true")
            index = v2.server.recovered.v2store.current_index
            for method, target, status, code, cause in (
                ("GET", "/v2/keys/none", 404, 100, "/none"),
                ("PUT", "/v2/keys/dir?prevExist=false", 412, 105, "/dir"),
                ("DELETE", "/v2/keys/dir", 403, 102, "/dir"),
                ("DELETE", "/v2/keys/", 400, 107, "/"),
            ):
                reply = await v2.ask(method, target)
                body = json.loads(reply.body)
                assert (reply.status, body["errorCode"], body["cause"]) == (status, code, cause)
                assert body["index"] == int(reply.headers["x-etcd-index"]) == index
            refused = await v2.ask("PATCH", "/v2/keys/a")
            assert (refused.status, refused.headers["allow"]) == (405, "HEAD,GET,PUT,POST,DELETE")

    run(scenario())


def test_an_answer_may_leave_out_the_node(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            reply = await v2.ask("PUT", "/v2/keys/a?noValueOnSuccess=true", b"value=x")

            assert (reply.status, reply.body) == (201, b'{"action":"set"}\n')

    run(scenario())


def test_a_wait_may_begin_in_the_past_but_not_in_what_is_forgotten(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            store = v2.server.recovered.v2store
            for number in range(EVENT_HISTORY_MAX + 1):
                store.set("/1/a", str(number))
            index = store.current_index
            past = await v2.ask("GET", f"/v2/keys/a?wait=true&waitIndex={index - 1}")
            forgotten = await v2.ask("GET", "/v2/keys/a?wait=true&waitIndex=1")

            assert events_of(past)[0]["node"]["modifiedIndex"] == index - 1
            assert forgotten.status == 400
            assert events_of(forgotten)[0]["errorCode"] == 401
            assert events_of(forgotten)[0]["index"] == int(forgotten.headers["x-etcd-index"]) == index

    run(scenario())
