"""The log of each term's leader. Log matching: equal index and term mean equal entries, and equal logs before them."""

from collections.abc import Sequence

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Entry


class LeaderLogs:
    """A leader only appends. So its log is that of an earlier leader, up to some index, and then its own entries."""

    def __init__(self) -> None:
        # Term -> its first index, and the term before that. Term 1 has the first members.
        self._starts: dict[int, tuple[int, int]] = {0: (0, 0), 1: (1, 0)}
        self._contents: dict[tuple[int, int], tuple[int, bytes]] = {}  # (index, term) -> type and data

    def note_term(self, term: int, first_index: int, previous_term: int) -> None:
        self._starts[term] = (first_index, previous_term)

    def find_term(self, leader_term: int, index: int) -> int:
        """Return the term at `index` in the log of that leader, if its log is so long."""
        term = leader_term
        while index < self._starts[term][0]:
            term = self._starts[term][1]
        return term

    def check_entries(self, member: int, previous_term: int, entries: Sequence[Entry]) -> None:
        """Check entries that a member writes or sends after one of `previous_term`."""
        for entry in entries:
            expected = self.find_term(entry.term, entry.index - 1)
            if previous_term != expected or self.find_term(entry.term, entry.index) != entry.term:
                raise InvariantError(f"{member} has {entry} after term {previous_term}, its leader after {expected}")
            content = (entry.type, entry.data)
            if self._contents.setdefault((entry.index, entry.term), content) != content:
                raise InvariantError(f"{member} has {entry}, others have other data at that index and term")
            previous_term = entry.term
