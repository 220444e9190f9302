"""A running member whose store has old revisions scattered among the current ones."""

import random
from contextlib import asynccontextmanager

from etcdkit.pb.rpc_pb2 import CompactionRequest
from etcdkit.state.request import proposal as kinds
from tests.support.server.member_on_disk import open_member

MIB = 1 << 20


def age(member, *, size_bytes=4 * MIB, sizes=(500, 500), old_share=0.5, seed=1):
    """Write to the store directly. Return the current keys and values, in the order in which they were written."""
    rng, live, backend = random.Random(seed), {}, member.backend
    while backend.size_bytes() < size_bytes:
        key = b"hot/%d" % rng.randrange(10) if rng.random() < old_share else b"cold/%d" % len(live)
        live.pop(key, None)
        live[key] = bytes(rng.randint(*sizes))
        member.store.put(key, live[key])
        backend.end_batch()
        if backend.live_bytes > MIB:
            backend.flush()
    backend.flush()
    return live


@asynccontextmanager
async def aged_member(directory, **settings):
    async with open_member(directory, **settings) as member:
        await member.elect()
        age(member)
        yield member


async def request_compaction(member):
    await member.service.call(kinds.COMPACTION, CompactionRequest(revision=member.store.current_revision))


async def compact(member):
    await request_compaction(member)
    await member.upkeep.compactions.wait_finished()
