"""Computes the configuration that a change leads to, or refuses the change.

    simple        at most one voter is added or removed: old and new majorities overlap, no joint state is needed
    enter_joint   any number: the old voters become `outgoing`, both groups decide until ...
    leave_joint   ... the outgoing voters are removed, and those of them that were demoted become learners
    restore       the configuration of a snapshot

Rules
  * Nothing is changed in place: each returns a new membership and new progress objects, or raises ConfChangeError.
  * Changes within one are applied in order. A repeated change, the removal of an unknown member, and id 0 have no
    effect.
  * A member that changes between voter and learner keeps its progress.

The texts of the errors are upstream's. Upstream: raft/confchange.
"""

from collections.abc import Sequence
from typing import Final

from etcdkit.pb.raft_values import ConfState
from etcdkit.raft.errors import ConfChangeError
from etcdkit.raft.membership import Membership
from etcdkit.raft.progress import Progress
from etcdkit.raft.tracker import Tracker

ADD_NODE: Final = 0
REMOVE_NODE: Final = 1
UPDATE_NODE: Final = 2
ADD_LEARNER_NODE: Final = 3

# (kind of change, member)
type Change = tuple[int, int]


class Changer:
    """Computes one new configuration. `last_index`: where a new member is first probed."""

    __slots__ = ("membership", "progress", "_tracker", "_last_index")

    def __init__(self, tracker: Tracker, last_index: int) -> None:
        self._tracker = tracker
        self._last_index = last_index
        self.membership = tracker.membership.copy()
        self.progress = {member: progress.copy() for member, progress in tracker.progress.items()}

    def simple(self, changes: Sequence[Change]) -> None:
        """Change at most one voter, and any number of learners."""
        if self.membership.is_joint():
            raise ConfChangeError("can't apply simple config change in joint config")
        before = set(self.membership.incoming)
        self._apply(changes)
        if len(before ^ self.membership.incoming) > 1:
            raise ConfChangeError("more than one voter changed without entering joint config")
        self.check_invariants()

    def enter_joint(self, changes: Sequence[Change], *, auto_leave: bool) -> None:
        """Enter a joint configuration."""
        membership = self.membership
        if membership.is_joint():
            raise ConfChangeError("config is already joint")
        if not membership.incoming:
            # Without voters there is no majority that could agree. That is a bootstrap, which uses `simple`.
            raise ConfChangeError("can't make a zero-voter config joint")
        membership.outgoing = set(membership.incoming)
        self._apply(changes)
        membership.auto_leave = auto_leave
        self.check_invariants()

    def leave_joint(self) -> None:
        """Leave the joint configuration: only the new one remains."""
        membership = self.membership
        if not membership.is_joint():
            raise ConfChangeError("can't leave a non-joint config")
        membership.learners |= membership.learners_next
        for member in membership.learners_next:
            self.progress[member].is_learner = True
        membership.learners_next = set()
        for member in membership.outgoing - membership.incoming - membership.learners:
            del self.progress[member]
        membership.outgoing = set()
        membership.auto_leave = False
        self.check_invariants()

    def restore(self, conf_state: ConfState) -> None:
        """Replace everything by the configuration of a snapshot. The progress of all members starts anew."""
        membership = self.membership = Membership.from_conf_state(conf_state)
        self.progress = {}
        for member in sorted(membership.incoming | membership.outgoing | membership.learners):
            self.progress[member] = self._new_progress(is_learner=member in membership.learners)
        self.check_invariants()

    def _apply(self, changes: Sequence[Change]) -> None:
        for kind, member in changes:
            if member == 0:
                # etcd's server sets the id to 0 if it refuses a committed change.
                continue
            if kind == ADD_NODE:
                self._make_voter(member)
            elif kind == ADD_LEARNER_NODE:
                self._make_learner(member)
            elif kind == REMOVE_NODE:
                self._remove(member)
            elif kind != UPDATE_NODE:
                raise ConfChangeError(f"unexpected conf type {kind}")
        if not self.membership.incoming:
            raise ConfChangeError("removed all voters")

    def _make_voter(self, member: int) -> None:
        membership = self.membership
        progress = self.progress.get(member)
        if progress is None:
            self.progress[member] = self._new_progress(is_learner=False)
        else:
            progress.is_learner = False
        membership.incoming.add(member)
        membership.learners.discard(member)
        membership.learners_next.discard(member)

    def _make_learner(self, member: int) -> None:
        membership = self.membership
        progress = self.progress.get(member)
        if progress is None:
            progress = self.progress[member] = self._new_progress(is_learner=True)
        membership.incoming.discard(member)
        if member in membership.outgoing:
            # It still votes in the outgoing group, and becomes a learner when the joint configuration is left.
            membership.learners_next.add(member)
        else:
            membership.learners.add(member)
            progress.is_learner = True

    def _remove(self, member: int) -> None:
        membership = self.membership
        membership.incoming.discard(member)
        membership.learners.discard(member)
        membership.learners_next.discard(member)
        if member not in membership.outgoing:
            self.progress.pop(member, None)

    def _new_progress(self, *, is_learner: bool) -> Progress:
        # Probe from the end of the log first: most new members start from a recent snapshot.
        progress = self._tracker.new_progress(match=0, next=max(self._last_index, 1), is_learner=is_learner)
        # Otherwise the next quorum check could make the leader step down before the new member was able to answer.
        progress.is_recently_active = True
        return progress

    def check_invariants(self) -> None:
        """Raise InvariantError unless membership and progress are consistent."""
        result = Tracker(1)
        result.switch(self.membership, self.progress)
        result.check_invariants()
