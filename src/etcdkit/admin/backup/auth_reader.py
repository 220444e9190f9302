"""Asks the cluster that is followed for its state of access control (archive/auth_state.py)."""

import time
from typing import Final

from etcdkit.admin.archive.auth_state import LOCKED_OUT, AuthReading, AuthState, read_auth_state
from etcdkit.admin.archive.folder import Archive, read_bucket
from etcdkit.admin.backup.feed import Feed
from etcdkit.base.errors import UNIMPLEMENTED, AuthFailed, EtcdError, PermissionDenied, UserEmpty
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.storage.schema import buckets, records

# Upstream puts the question into its log, and a member of 3.4 exits at such an entry. So no member beside it is asked.
_OLD_CLUSTER: Final = b"3.4."


class AuthReader:
    """Collects the readings for the next incremental archive."""

    def __init__(self, full: Archive) -> None:
        """Raise StorageError."""
        self.note_full(full)
        self._current: AuthState | None = None
        self._readings: list[AuthReading] = []

    @property
    def has_changed(self) -> bool:
        """Whether the last reading differs from the last full archive."""
        return self._current not in (None, self._saved)

    def note_full(self, full: Archive) -> None:
        """This is the last full archive. Raise StorageError."""
        cluster = dict(read_bucket(full.path, buckets.NAMES[buckets.CLUSTER]))
        self._may_ask = not cluster.get(records.CLUSTER_VERSION, b"").startswith(_OLD_CLUSTER)
        self._saved = read_auth_state(full)

    def ask(self, feed: Feed, followed_revision: int) -> None:
        """Take a reading, if the member gives one. Raise EtcdError."""
        if not self._may_ask:
            return
        try:
            status = feed.client.call(method.AUTH_STATUS, rpc.AuthStatusRequest())
        except EtcdError as error:
            if error.code != UNIMPLEMENTED and not isinstance(error, PermissionDenied):
                raise
            self.note_failure(error, followed_revision)  # The keys can still be saved.
        else:
            feed.confirm()
            self._add(status.header.revision, AuthState(status.authRevision, status.enabled))

    def note_failure(self, error: EtcdError, followed_revision: int) -> None:
        """If the cluster refuses a user whom it has answered before, that shows a change, too."""
        if self._current is not None and isinstance(error, UserEmpty | AuthFailed | PermissionDenied):
            self._add(followed_revision, LOCKED_OUT)

    def take_readings(self) -> list[AuthReading] | None:
        """Return None if this cluster is not asked."""
        taken, self._readings = self._readings, []
        return taken if self._may_ask else None

    def _add(self, revision: int, state: AuthState) -> None:
        self._current = state
        self._readings.append(AuthReading(revision, time.time_ns() // 1_000_000 + 1, state))
