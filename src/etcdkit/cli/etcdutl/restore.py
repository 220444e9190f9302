"""`snapshot restore`: checks the flags, and reports errors with etcd's texts.

`etcdkit.server.bootstrap.from_snapshot` does the work.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.zap import console_line
from etcdkit.cli.etcdutl.database_file import check_not_left_behind
from etcdkit.cli.etcdutl.rescue_report import report_of
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_initial_cluster
from etcdkit.embed.settings.urls import UrlError, parse_urls
from etcdkit.server.bootstrap.from_snapshot import ArchiveRefused, restore
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from etcdkit.state.members import Member
from etcdkit.storage.bolt.pages import BoltError

# The exit code of etcd's own tool if it cannot open a database: it panics.
PANICKED: Final = 2
ONE_MEMBER: Final = """\
This directory is for a new cluster of ONE member, because --initial-cluster was not given. For a cluster of three, run
the command on each of the three machines, with the same --initial-cluster and its own --name and URL:
  etcdutl snapshot restore {} --data-dir={} --name=infra0 --initial-advertise-peer-urls=http://10.0.0.1:2380 \\
    --initial-cluster=infra0=http://10.0.0.1:2380,infra1=http://10.0.0.2:2380,infra2=http://10.0.0.3:2380
"""
# A member's start adds this prefix; the restore of 3.5 does not.
START_PREFIX: Final = "error setting up initial cluster: "


class Restoration:
    """One run of the command."""

    def __init__(self, flags: ParsedFlags, print_error: Callable[[str], None]) -> None:
        self._print_error = print_error
        self._snapshot = flags.arguments[0]
        point = [f"--{name}={flags.value(name)}" for name in ("history", "at", "revision") if flags.is_given(name)]
        # What must be typed to restore the same again.
        self._source = shlex.join([flags.arguments[0], *point])
        self._name = flags.string("name")
        self._peer_urls = flags.string("initial-advertise-peer-urls")
        self._cluster = flags.string("initial-cluster")
        self._is_cluster_given = flags.is_given("initial-cluster")
        self._token = flags.string("initial-cluster-token")
        self._check_hash = not flags.boolean("skip-hash-check")
        self._from_wal_dir = flags.string("from-wal-dir")
        self._apply_uncertain = flags.boolean("apply-uncertain")
        self._bump = flags.integer("bump-revision")
        if bool(self._bump) != flags.boolean("mark-compacted"):
            raise Exit(BAD_ARGS, "--mark-compacted required if --revision-bump > 0")
        self._data_dir = flags.string("data-dir") or f"{self._name}.etcd"
        self._wal_dir = flags.string("wal-dir") or os.path.normpath(os.path.join(self._data_dir, "member", "wal"))

    def run(self, make_archive: Callable[[Path], AbstractContextManager[Path]] | None = None) -> None:
        """Create the directories, or end the program with an error.

        `make_archive` gives a temporary archive to restore instead of the argument; it may use the data directory.
        """
        check_not_left_behind(self._snapshot)
        new_cluster = self._plan()
        self._check_folders()
        with make_archive(Path(self._data_dir)) if make_archive else nullcontext(self._snapshot) as snapshot:
            self._snapshot = str(snapshot)
            self._restore_and_log(new_cluster)

    def _restore_and_log(self, new_cluster: NewCluster) -> None:
        places = {
            "path": self._snapshot,
            "wal-dir": self._wal_dir,
            "data-dir": self._data_dir,
            "snap-dir": os.path.normpath(os.path.join(self._data_dir, "member", "snap")),
        }
        self._log("restoring snapshot", "snapshot/v3_snapshot.go:251", places)
        self._restore(new_cluster)
        self._log("restored snapshot", "snapshot/v3_snapshot.go:272", places)
        if not self._is_cluster_given:
            self._print_error(ONE_MEMBER.format(self._source, shlex.quote(self._data_dir)))

    def _plan(self) -> NewCluster:
        try:
            config = Config(
                name=self._name,
                initial_cluster=self._cluster,
                initial_cluster_token=self._token,
                initial_advertise_peer_urls=parse_urls(self._peer_urls),
            )
            urls_by_name = check_initial_cluster(config)
        except (UrlError, StartError) as error:
            raise Exit(ERROR, str(error).removeprefix(START_PREFIX)) from None
        return plan_new_cluster(urls_by_name, self._name, self._token)

    def _check_folders(self) -> None:
        try:
            is_free = not os.path.lexists(self._data_dir) or not os.listdir(self._data_dir)
        except OSError:
            is_free = False
        if not is_free:
            raise Exit(ERROR, f'data-dir "{self._data_dir}" not empty or could not be read')
        if os.path.lexists(self._wal_dir):
            raise Exit(ERROR, f'wal-dir "{self._wal_dir}" exists')

    def _restore(self, new_cluster: NewCluster) -> None:
        try:
            restore(
                Path(self._snapshot),
                new_cluster,
                data_dir=Path(self._data_dir),
                wal_dir=Path(self._wal_dir),
                check_hash=self._check_hash,
                bump_revision=self._bump,
                on_bump=self._log_bump,
                on_rescued=lambda rescued: self._print_error(report_of(rescued)),
                source_wal_dir=Path(self._from_wal_dir) if self._from_wal_dir else None,
                apply_uncertain=self._apply_uncertain,
                on_database=lambda: self._log(
                    "Trimming membership information from the backend...", "membership/store.go:141"
                ),
                on_member=lambda member: self._log_member(new_cluster, member),
            )
        except ArchiveRefused as error:
            raise Exit(ERROR, str(error)) from None
        except BoltError as error:
            raise Exit(PANICKED, f"failed to open database: {error}") from None
        except StorageError as error:
            raise Exit(ERROR, str(error)) from None
        except OSError as error:
            step = "open" if error.filename == self._snapshot else "mkdir"
            raise Exit(ERROR, f"{step} {error.filename}: {(error.strerror or '').lower()}") from None

    def _log_bump(self, latest: int, raised: int) -> None:
        fields: dict[str, object] = {
            "latest-revision": latest,
            "bump-amount": raised - latest,
            "new-latest-revision": raised,
        }
        self._log("bumping latest revision", "snapshot/v3_snapshot.go:356", fields)
        self._log("marking revision compacted", "snapshot/v3_snapshot.go:373", {"revision": raised})

    def _log_member(self, new_cluster: NewCluster, member: Member) -> None:
        fields: dict[str, object] = {
            "cluster-id": f"{new_cluster.cluster_id:x}",
            "local-member-id": "0",
            "added-peer-id": f"{member.id:x}",
            "added-peer-peer-urls": list(member.peer_urls),
        }
        self._log("added member", "membership/cluster.go:421", fields)

    def _log(self, message: str, caller: str, fields: Mapping[str, object] | None = None) -> None:
        self._print_error(console_line("info", message, caller=caller, fields=fields))
