"""What all repairs of one start share: the member's settings, ports and record."""

from __future__ import annotations

import logging
import shlex
import time

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.self_repair.record import DAILY_REPAIRS_MAX, RecordFile
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.embed.tls import MemberTls
from etcdkit.server.datadir.layout import DataDir


class RepairContext:
    def __init__(self, config: Config, log: logging.Logger, tls: MemberTls, listeners: Listeners) -> None:
        self.config, self.log, self.tls, self.listeners = config, log, tls, listeners
        self.data_dir = DataDir(config.data_path, config.wal_path)
        self.record = RecordFile(self.data_dir.member)
        try:
            self.listed = parse_initial_cluster(config.initial_cluster)
        except StartError:  # a restart does not need the flag
            self.listed = {}
        self.listed_urls = [url for name, urls in self.listed.items() if name != config.name for url in urls]

    def may_repair(self, obstacle: str = "") -> bool:
        """Return whether files may be changed; log why not. `obstacle` is a reason that the caller has found."""
        if self.config.unsafe_no_fsync:
            obstacle = "with --unsafe-no-fsync, the log may have lost entries"
        elif not self.record.load().may_repair(time.time()) and not self.record.allow_mark.exists():
            obstacle = (
                f"this member was repaired {DAILY_REPAIRS_MAX} times in the last 24 hours. Check its disk; "
                f"to allow more repairs, run `touch {shlex.quote(str(self.record.allow_mark))}`"
            )
        if obstacle:
            log_warn(self.log, "self-repair: not attempted", reason=obstacle)
        return not obstacle

    def is_store_suspect(self) -> bool:
        """Return whether the store is still the file that the last run found corrupt."""
        found, db = self.record.load().corrupt_mtime_ns, self.data_dir.db
        return found != 0 and db.exists() and db.stat().st_mtime_ns == found

    def advise_replacement(self, member_id: int) -> str:
        config = self.config
        urls = ",".join(config.initial_advertise_peer_urls)
        add = shlex.join(["etcdctl", "member", "add", config.name, f"--peer-urls={urls}"])
        return (
            f"To replace this member, stop it, move its data directory{' and its --wal-dir' if config.wal_dir else ''} "
            f"aside, and run against a healthy member: `etcdctl member remove {format_id(member_id)}` and `{add}`. "
            "Then start it with --initial-cluster-state=existing"
        )
