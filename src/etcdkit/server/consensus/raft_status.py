"""The status of a raft node, for other parts of the server: who leads, and how far the log is applied."""

from typing import Protocol


class RaftStatus(Protocol):
    """Implemented by `raft_node`."""

    @property
    def is_leader(self) -> bool:
        """Whether this member leads, as far as it knows. A leadership check asks a quorum to confirm it."""

    @property
    def leader_id(self) -> int:
        """The leader; 0 if there is none."""

    @property
    def term(self) -> int: ...

    @property
    def committed_index(self) -> int: ...

    @property
    def applied_index(self) -> int: ...
