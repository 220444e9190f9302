"""etcdctl elect: takes part in an election and leads until it is interrupted; with --listen it only prints the leaders.

The keys are those of etcd's package `concurrency`. The value of the leader's key is its proposal.
"""

import asyncio
from contextlib import aclosing
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdctl.command.candidate import Candidate, session_lease
from etcdkit.cli.etcdctl.interruption import Interrupted, Interruption
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc.queue import Queue

LOST_TEXT: Final = "elect: session expired"


def run(session: Session) -> None:
    names = session.arguments
    if len(names) not in (1, 2):
        raise Exit(BAD_ARGS, "elect takes one election name argument and an optional proposal argument")
    session.printer()
    listens = session.flags.boolean("listen")
    if len(names) == 1 and not listens:
        raise Exit(BAD_ARGS, "no proposal argument but -l not set")
    if len(names) == 2 and listens:
        raise Exit(BAD_ARGS, "proposal given but -l is set")
    asyncio.run(_listen(session, names[0]) if listens else _campaign(session, names[0], names[1]))


async def _campaign(session: Session, name: bytes, proposal: bytes) -> None:
    async with await session.new_async_client() as client, session_lease(client) as lease:
        candidate = Candidate(client, lease, name)
        place = await candidate.acquire(proposal, lost_text=LOST_TEXT)
        session.printer().get(await client.kv.get(place.key))
        session.printer().flush()
        await candidate.hold(place, lost_text=LOST_TEXT)


async def _listen(session: Session, name: bytes) -> None:
    # As in etcdctl, a listener has a lease, too, although it needs none.
    async with await session.new_async_client() as client, session_lease(client):
        try:
            async with Interruption().stops_block(), aclosing(Queue(client, name).observe()) as leaders:
                async for leader in leaders:
                    session.printer().get(leader)
                    session.printer().flush()
        except Interrupted:
            return
        except EtcdError:
            raise Exit(ERROR, "elect: observer lost") from None
