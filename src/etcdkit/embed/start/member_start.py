"""The start of a real member, as `Etcd` calls it: the driver, and what its choice leaves to do once Raft runs."""

import logging
from contextlib import AbstractAsyncContextManager, nullcontext

from etcdkit.base.invariant import EntriesLost, LogRefused, MemberRemoved
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.self_repair.losses import advise_replacement
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.start.driver import drive_start
from etcdkit.embed.start.grown_cluster import watch_for_grown_cluster
from etcdkit.embed.start.real_host import RealHost
from etcdkit.embed.start.states import Notice, PeerState
from etcdkit.embed.start.tickets import give_up_ticket
from etcdkit.embed.tls import MemberTls
from etcdkit.server.server import Server


class MemberStart:
    """The methods are in the order of their calls. What only --auto-join needs is imported where it is used."""

    def __init__(
        self, config: Config, log: logging.Logger, tls: MemberTls, listeners: Listeners, progress: StartProgress
    ) -> None:
        self._config = config
        self._host = RealHost(config, log, tls, listeners, progress)

    async def open(self) -> Server:
        """Return the member's server, after the waits and repairs that its files need."""
        return await drive_start(self._host)

    def before_raft(self, server: Server) -> None:
        tickets = self._host.tickets
        give_up_ticket(tickets, server.cluster_id if self._config.auto_join or tickets.load().cluster_id else 0)

    def answering_during_check(self) -> AbstractAsyncContextManager[None]:
        """Members that start together would otherwise wait for each other's hashes until their timeouts."""
        if not self._config.initial_corrupt_check:
            return nullcontext()
        return self._host.answering(lambda: Notice(PeerState.STARTING))

    def watch_other_clusters(self, server: Server) -> None:
        host, token = self._host, self._config.cluster_token
        if self._config.auto_join:
            from etcdkit.embed.auto_join.former_cluster import watch_for_former_cluster

            server.tasks.start(watch_for_former_cluster(server, token, host.tickets, host.ask, host.log))
        else:
            server.tasks.start(watch_for_grown_cluster(server, host.ask))

    async def before_serving(self, server: Server) -> None:
        """Raise DataInconsistent if the first comparison bars a repaired store."""
        await self._host.self_repair.before_serving(server)

    async def finish(self, server: Server) -> None:
        """With --auto-join, wait until the member is a voter."""
        if self._config.auto_join:
            from etcdkit.embed.auto_join.start import become_voter, warn_of_unlisted

            server.tasks.start(warn_of_unlisted(server, self._config))
            await become_voter(server, self._host)

    def explain_failure(self, error: BaseException, server: Server) -> BaseException:
        """Return the error that ended the member. Lost entries are a fault of the files, not a bug, and get advice."""
        if isinstance(error, EntriesLost):
            return LogRefused(f"{error} {advise_replacement(self._config, server.member_id)}")
        return error

    def explain_failed_start(self, error: BaseException, server: Server | None) -> BaseException:
        if self._config.auto_join and isinstance(error, MemberRemoved):
            # A failure, unlike in etcd: this command line is meant to give a working member at each start.
            return StartError(
                f"--auto-join: {error}, so the data in {self._config.member_path.parent} is outdated. That also "
                "happens if it started once while this volume was missing. Move that directory away and start "
                "again: the member then joins with a new id"
            )
        return error if server is None else self.explain_failure(error, server)

    def on_closed(self, server: Server) -> None:
        self._host.self_repair.on_closed(server)
