"""Replay: after a start, a member applies its log again, from its last `.snap` up to the commit index that it finds.

    .snap                      store's index      commit index
      |------------------------------|-----------------|
      members, cluster version and    the store continues
      v2 keys continue from here      from here

That takes many turns, and can outlast an election. Meanwhile the store is ahead of the other parts of the state.

    raft                          votes, follows and may lead. It does not campaign while a change of members waits
    snapshots for followers       wait; they must have all parts at one index
    own snapshots                 none is begun
    leases                        do not expire: their time starts later, see leases.leases
    v2 keys                       no SYNC is proposed
    cluster version               is not decided or changed
    hashes, corruption checks     go on: they read only the store, which is whole at its own index
    client ports                  closed, so no v2 read is answered: they open once the member has published itself,
                                  which it does after the replay
    metrics ports                 report that the member is alive, but not ready
    peer port: /members           waits
               /version           has the member's own version; that of the cluster is "not_decided"
               gRPC               is refused: "not capable"
               other requests     wait for a linearizable read, or need the leader's whole log applied

A snapshot from the leader ends the replay, too: its index is above the commit index.
"""

import asyncio


class LogReplay:
    """The replay of one member. It ends once, and never begins again."""

    def __init__(self, *, applied_index: int, last_index: int) -> None:
        self._last_index = last_index
        self._ended = asyncio.Event()
        self.is_running = True
        self.maybe_end(applied_index)

    def maybe_end(self, applied_index: int) -> bool:
        """End the replay if its last entry is applied; return whether this call ended it."""
        if not self.is_running or applied_index < self._last_index:
            return False
        self.is_running = False
        self._ended.set()
        return True

    async def wait_ended(self) -> None:
        await self._ended.wait()
