"""What all repairs of one start share: the member's settings, ports and record."""

from __future__ import annotations

import logging
import shlex

from etcdkit.base.ids import format_id
from etcdkit.base.invariant import StorageError
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.base.standby import STANDBY_NAME
from etcdkit.embed.auto_join.tickets import TicketFile
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.embed.tls import MemberTls
from etcdkit.server.datadir.facts import REPLACING_PEERS_MIN, Facts, State
from etcdkit.server.datadir.inspect import inspect
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.repairs import Repair
from etcdkit.server.upgrade.steps import upgrade
from etcdkit.storage.backend.damage import StoreDamaged


class RepairContext:
    def __init__(
        self, config: Config, log: logging.Logger, tls: MemberTls, listeners: Listeners, progress: StartProgress
    ) -> None:
        self.progress = progress
        self.config, self.log, self.tls, self.listeners = config, log, tls, listeners
        self.data_dir = DataDir(config.data_path, config.wal_path)
        self.record = self.data_dir.record
        self.is_on = config.self_repair and not config.force_new_cluster
        self.origin_id = 0  # of the running store, while it is unconfirmed
        self.store_repair: Repair | None = None  # that this start has carried out
        try:
            self.listed = parse_initial_cluster(config.initial_cluster)
        except StartError:  # a restart does not need the flag
            self.listed = {}
        self.listed_urls = [url for name, urls in self.listed.items() if name != config.name for url in urls]

    def inspect(self, damage: StorageError | None = None) -> Facts:
        """Upgrade the directory. Return its facts, with those of the flags and of this start."""
        if damage is None:
            try:
                upgrade(self.data_dir, self.log, self.progress)
            except StoreDamaged as error:
                damage = error
        facts = inspect(self.data_dir, damage=damage, progress=self.progress)
        repair, config = facts.repair, self.config
        repair.is_on = self.is_on
        repair.is_store_new = self.store_repair is not None
        repair.may_replace = (
            config.auto_join
            and len(self.listed.keys() - {config.name}) >= REPLACING_PEERS_MIN
            and facts.log.state in (State.INTACT, State.CORRUPT)
            and not TicketFile(self.data_dir.member).load_intact().former_cluster
        )
        if config.unsafe_no_fsync:
            repair.obstacle = "with --unsafe-no-fsync, the log may have lost entries"
        return facts

    def advise_replacement(self, member_id: int) -> str:
        config = self.config
        urls = ",".join(config.initial_advertise_peer_urls)
        add = shlex.join(["etcdctl", "member", "add", config.name, f"--peer-urls={urls}"])
        # Without its data, only the name tells a member's role.
        add = f"`{add} --learner`" if config.name == STANDBY_NAME else f"`{add}`, with --learner if it is a learner"
        return (
            f"To replace this member, stop it, move its data directory{' and its --wal-dir' if config.wal_dir else ''} "
            f"aside, and run against a healthy member: `etcdctl member remove {format_id(member_id)}` and {add}. "
            "Then start it with --initial-cluster-state=existing"
        )
