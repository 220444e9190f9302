"""The first election after the start of a member that has others: most of the wait for a leader is skipped.

A follower waits 10 to 19 ticks for a leader before it asks for votes. At a start there is usually none, so once two
others are connected, all ticks but two of the shortest wait pass at once. The two are for a leader that is there: it
sends a heartbeat each tick. `--initial-election-tick-advance=false` switches this off.

Upstream: EtcdServer.adjustTicks. A member alone needs no votes (`Server.be_elected_soon`).
"""

import asyncio
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.log import Duration, log_info
from etcdkit.server.server import Server

TICKS_LEFT: Final = 2
# As in etcd: with fewer connections after this time, the wait takes as long as always.
LOOKS_MAX: Final = 100
LOOK_SECONDS: Final = 0.05
ACTIVE_PEERS_MIN: Final = 2


async def shorten_first_election(server: Server) -> None:
    """Wait until others are connected, then let most ticks of the first election timeout pass."""
    for _ in range(LOOKS_MAX):
        await asyncio.sleep(LOOK_SECONDS)
        if server.raft.leader_id:
            return
        ids = [member.id for member in server.membership.get_members() if member.id != server.member_id]
        active = sum(server.peers.network.is_active(member_id) for member_id in ids)
        if active >= ACTIVE_PEERS_MIN:
            _skip_ticks(server, active)
            return


def _skip_ticks(server: Server, active: int) -> None:
    settings = server.settings
    ticks = settings.election_ticks - TICKS_LEFT
    log_info(
        server.log,
        "initialized peer connections; fast-forwarding election ticks",
        local_member_id=format_id(server.member_id),
        forward_ticks=ticks,
        forward_duration=Duration(ticks * settings.tick_seconds),
        election_ticks=settings.election_ticks,
        election_timeout=Duration(settings.election_ticks * settings.tick_seconds),
        active_remote_members=active,
    )
    for _ in range(ticks):
        server.raft_loop.tick()
