"""The last step of --auto-join: a member that is a learner has itself promoted, also after a restart."""

import logging

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info
from etcdkit.embed.auto_join.steps import WAITING_TEXT, ClusterClient
from etcdkit.embed.start.waiter import MustWait, Waiter
from etcdkit.server.server import Server


async def wait_promoted(server: Server, client: ClusterClient, log: logging.Logger) -> None:
    """Return when this member is a voter. It must have published itself: then it has applied the log up to there."""

    def is_learner() -> bool:
        own = server.membership.find_member(server.member_id)
        return own is not None and own.is_learner

    async def promote() -> None:
        if not is_learner():
            return
        # Only the leader knows whether a learner is ready. A forwarded request may lose its user on the way.
        leader = server.membership.find_member(server.raft.leader_id)
        failures = []
        for url in leader.client_urls if leader else ():
            try:
                if (await client.list_members(url)).cluster_id != server.cluster_id:
                    raise EtcdError("it leads to another cluster")
                await client.promote(url, server.member_id)
                await server.service.wait_linearizable()
            except EtcdError as error:
                failures.append(f"{url}: {error.reason or error.text}")
            if not is_learner():
                return
        raise MustWait(f"this learner is not promoted yet ({'; '.join(failures) or 'no leader serves'})")

    if is_learner():
        own_id = format_id(server.member_id)
        log_info(log, "auto-join: caught up; asking for the promotion", local_member_id=own_id)
        await Waiter(log).repeat(promote, WAITING_TEXT)
        log_info(log, "auto-join: this member is a voter", local_member_id=own_id)
