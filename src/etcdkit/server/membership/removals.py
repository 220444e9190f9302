"""Removals: makes each removal of a member durable before the removed member is told.

A removed member runs until one that stays tells it. Until then it can still be needed: the others may not know of the
removal yet, and count its vote. Raft writes a new commit index only with the next entry, so a member that loses power
forgets the last ones; therefore the commit of a removal is written to the WAL at once, and the removed member is told
after that.

If only one voter stays, only that voter tells. It needs the removed member to commit anything until it knows of the
removal, and a learner may know earlier. Of three or more voters, those that stay are a quorum anyway.

Etcd's members end by themselves, a second after they have learned of their removal. If one of the others is down at
that moment, or loses power, the rest may never find a leader.
"""

import logging
from collections.abc import Callable

from etcdkit.base.log import log_warn
from etcdkit.server.consensus.disk_thread import DiskJobs
from etcdkit.storage.wal import Wal


class Removals:
    """See the top of the file."""

    def __init__(
        self,
        *,
        wal: Wal,
        disk: DiskJobs,
        member_id: int,
        on_failure: Callable[[BaseException], None],
        log: logging.Logger,
    ) -> None:
        self._wal = wal
        self._disk = disk
        self._member_id = member_id
        self._on_failure = on_failure
        self._log = log
        self._unwritten: set[int] = set()  # members whose removal is not on disk yet

    def may_tell(self, member_id: int) -> bool:
        """Whether the removal of a member is on disk."""
        return member_id not in self._unwritten

    def on_applied(self, member_id: int, index: int) -> None:
        """The entry at `index` removed a member."""
        if member_id == self._member_id:
            log_warn(self._log, "this member was removed; it ends as soon as another member says so")
        self._unwritten.add(member_id)
        commit = self._wal.encode_commit(index, must_sync=True)

        def write() -> None:
            if commit is not None:  # otherwise an earlier job writes it
                self._wal.persist(commit)

        def done(error: BaseException | None) -> None:
            if error is None:
                self._unwritten.discard(member_id)
            else:
                self._on_failure(error)

        self._disk.submit(write, done)
