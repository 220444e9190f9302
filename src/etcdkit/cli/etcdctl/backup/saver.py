"""Makes archives in a folder: full ones here, incremental ones with `incremental.py`.

download or follow > read back > name > remove old ones > write metrics
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.cli.etcdctl.backup.download import download
from etcdkit.cli.etcdctl.backup.folder import BackupFolder
from etcdkit.cli.etcdctl.backup.metrics import Attempt, format_metrics, write_metrics
from etcdkit.cli.etcdctl.command.endpoint import HEALTH_KEY
from etcdkit.cli.etcdctl.exits import BAD_ARGS, ERROR, IO, Exit
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdutl.archive.folder import Archive
from etcdkit.cli.etcdutl.archive.verify import ArchiveDamaged, ArchiveSummary, verify_archive

METRICS_NAME: Final = "etcd_backup.prom"
FULL_PART: Final = "full"
# There is at most one such file of each kind.
DAMAGED_SUFFIX: Final = ".damaged"


class Saver:
    """Makes archives in one folder, and keeps its metrics."""

    def __init__(self, session: Session, folder: BackupFolder) -> None:
        self._session = session
        self.folder = folder
        self._keep = session.flags.integer("keep")
        self._metrics = Path(session.flags.string("metrics-file") or folder.path / METRICS_NAME)

    def save_full(self) -> None:
        """Make a full archive. Raise Exit."""
        self.attempt(lambda: self.publish_full(self.download_full()))

    def attempt(self, make: Callable[[], Archive]) -> None:
        """Make one archive, then remove outdated ones; write metrics in any case. Raise Exit."""
        began = time.monotonic()
        is_successful = False
        try:
            archive = make()
            print(f"Snapshot saved at {archive.path}", flush=True)
            for outdated in self.folder.remove_outdated(self._keep):
                print(f"Removed {outdated.path}", flush=True)
            is_successful = True
        finally:
            attempt = Attempt(time.time(), time.monotonic() - began, is_successful)
            try:
                write_metrics(self._metrics, format_metrics(attempt, self.folder.archives()))
            except OSError as error:
                raise Exit(IO, f"cannot write {self._metrics}: {(error.strerror or '').lower()}") from None

    def download_full(self) -> ArchiveSummary:
        """Download the database, and check it. May run in another thread than the rest."""
        part = self.folder.part(FULL_PART)
        self._download(part)
        return check_part(part)

    def publish_full(self, summary: ArchiveSummary) -> Archive:
        return self.folder.publish(self.folder.part(FULL_PART), None, summary.revision)

    def _download(self, part: Path) -> None:
        """Download the database of the first endpoint that answers."""
        failure = Exit(BAD_ARGS, "no endpoints are given")
        for endpoint in self._session.endpoints:
            try:
                client = self._session.new_client([endpoint])
                # A snapshot has no time limit, and a member without a leader gives an old one. This read has a limit,
                # and is answered when the member has what the cluster has agreed on.
                client.kv.get(HEALTH_KEY)
                client.close()
                download(self._session, endpoint, str(part))
                return
            except EtcdError as error:
                failure = Exit(ERROR, f"{endpoint}: {error}")
            except OSError as error:
                failure = Exit(IO, f"{part}: {error.strerror}")
            except Exit as exit_:
                failure = exit_
        raise failure


def check_part(part: Path) -> ArchiveSummary:
    """Read an archive back. If it is damaged, keep it under another name and raise Exit.

    The damage may be that of the member's database, and then this copy is better than none.
    """
    try:
        return verify_archive(part)
    except ArchiveDamaged as error:
        kept = part.with_suffix(DAMAGED_SUFFIX)
        os.replace(part, kept)
        raise Exit(ERROR, f"the snapshot is damaged: {error}; it was kept as {kept}") from None
