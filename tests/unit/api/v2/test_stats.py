import json
from pathlib import Path

from tests.support.event_loop import run
from tests.unit.api.v2.asking import open_v2


def test_a_leader_tells_of_itself_its_store_and_its_followers(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path) as v2:
            await v2.ask("PUT", "/v2/keys/a", b"value=x")
            myself = json.loads((await v2.ask("GET", "/v2/stats/self")).body)
            store = json.loads((await v2.ask("GET", "/v2/stats/store")).body)
            leader = json.loads((await v2.ask("GET", "/v2/stats/leader")).body)

            assert (myself["state"], myself["leaderInfo"]["leader"]) == ("StateLeader", myself["id"])
            assert store["setsSuccess"] >= 1
            assert leader == {"leader": myself["id"], "followers": {}}

    run(scenario())


def test_others_are_not_asked_for_followers(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_v2(tmp_path, elect=False, initial_election_tick_advance=False) as v2:
            reply = await v2.ask("GET", "/v2/stats/leader")

            assert (reply.status, reply.body) == (403, b'{"message":"not current leader"}')

    run(scenario())
