"""The daily scrub of a running server."""

from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.server.upkeep.scrub import INTERVAL_SECONDS
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.support.storage.stored import change_in_place


def test_it_reports_success_until_it_finds_damage_that_nobody_reads(tmp_path):
    async def scenario():
        async with running_server(tmp_path) as (server, _):
            scrub, now = server.upkeep.scrub, server.environment.loop.time()
            await server.service.call(kinds.PUT, PutRequest(key=b"k", value=b"balance=1000"))
            server.backend.flush()
            at_start = scrub.last_success_seconds
            server.upkeep.tick(now + INTERVAL_SECONDS)
            await until(lambda: scrub.last_success_seconds > at_start > 0)

            last = scrub.last_success_seconds
            change_in_place(server.backend.version.path, b"=1000", b"=9000")
            server.upkeep.tick(now + 3 * INTERVAL_SECONDS)
            await until(server.fatal.done)
            assert "revision 2 does not match its checksum" in str(server.fatal.result())
            assert scrub.last_success_seconds == last

    run(scenario())
