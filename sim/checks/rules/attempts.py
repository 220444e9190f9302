"""The attempts to get each request into the log.

Rules
  * A proposal that is bound to a term enters a log only in that term.
  * A request is proposed again only if each earlier attempt is lost for certain: it never left its member, or it was
    bound to a term that the committed log has passed without it.
"""

from collections.abc import Iterable
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Entry

ANY_TERM: Final = 0


class Attempts:
    """Those of one cluster. A request is known by its data, which has its id."""

    def __init__(self) -> None:
        self._terms: dict[bytes, set[int]] = {}
        self._applied: set[bytes] = set()

    def note(self, member: int, entry: Entry, term: int, committed_term: int) -> bool:
        """A member proposes a request of its own, bound to `term`. Return whether that is a retry."""
        is_retry = entry.data in self._terms
        earlier = self._terms.setdefault(entry.data, set())
        if not self.are_lost(entry.data, committed_term):
            raise InvariantError(
                f"{member} retries a request of terms {sorted(earlier)} that is not lost for certain: "
                f"the log is committed up to term {committed_term}"
            )
        earlier.add(term)
        return is_retry

    def are_lost(self, data: bytes, committed_term: int) -> bool:
        """Return whether each attempt is lost for certain."""
        return data not in self._applied and all(ANY_TERM < term < committed_term for term in self._terms[data])

    def note_unsent(self, entries: Iterable[Entry], term: int) -> None:
        for entry in entries:
            self._terms.get(entry.data, set()).discard(term)

    def note_applied(self, entry: Entry) -> None:
        self._applied.add(entry.data)

    def check_appended(self, leader: int, entry: Entry) -> None:
        terms = self._terms.get(entry.data)
        if terms is not None and terms.isdisjoint((ANY_TERM, entry.term)):
            raise InvariantError(f"{leader} appends a proposal of terms {sorted(terms)} in term {entry.term}")
