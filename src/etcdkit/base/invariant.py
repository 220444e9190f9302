"""Errors that stop the member: a violated invariant, or a disk that failed or returned wrong data."""

from collections.abc import Container, Mapping


class InvariantError(AssertionError):
    """Our bug, or wrong data from the disk. Do not catch it to go on: the member must stop.

    The text has both numbers: what was expected and what was found.
    """


class EntriesLost(InvariantError):
    """The leader has an acknowledgement of this member for entries that its log lacks."""

    def __init__(self, text: str, index: int = 0) -> None:
        super().__init__(text)
        self.index = index  # of one such entry


class StorageError(Exception):
    """A disk operation failed, or the data is not acceptable: the member stops, and a restart may recover.

    Raised by every write, sync or open of WAL, snapshots and backend. Never swallowed, never retried in place: after a
    failed fsync the page cache may already have dropped the data (fsyncgate).
    """


class LogRefused(StorageError):
    """The content of the WAL cannot be trusted, and a restart does not help: an operator must decide how to go on."""


class InUse(StorageError):
    """Another process has locked the files."""


class TooNew(StorageError):
    """A later release has written the file. It is not corrupt."""


class MemberRemoved(Exception):
    """This member was removed from its cluster: it has stopped as it should, and cannot be started again."""

    def __init__(self) -> None:
        super().__init__("the member has been permanently removed from the cluster")


def change_state[StateT](next_states: Mapping[StateT, Container[StateT]], state: StateT, new_state: StateT) -> StateT:
    """Return `new_state`, which the table must list as a successor of `state`."""
    assert new_state in next_states[state], f"{state} cannot become {new_state}"
    return new_state
