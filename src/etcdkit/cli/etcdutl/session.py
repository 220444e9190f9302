"""The session of one run of etcdutl: the flags that its commands share. It uses no server."""

__lazy_modules__ = ["etcdkit.server.datadir.layout"]

from math import inf

from etcdkit.cli.common.session import CommandSession
from etcdkit.server.datadir.layout import DataDir


class OfflineSession(CommandSession):
    program = "etcdutl"

    @property
    def lock_seconds(self) -> float | None:
        """How long a locked database is waited for. None: `defrag` waits without a limit, other commands not at all."""
        if not self.flags.is_given("timeout"):
            return self.behavior.lock_timeout_seconds
        return max(self.flags.seconds("timeout"), 0.0) or inf

    def data_dir(self) -> DataDir:
        """Return the member that --data-dir and --wal-dir name."""
        return DataDir.from_flags(self.flags.string("data-dir"), self.flags.string("wal-dir"))
