"""Exceptions of raft. Their texts are upstream's: they appear in traces and in logs.

There are three groups:
  * a proposal or message that this node does not accept (`RaftError`): the caller retries, reports or drops it;
  * a log position that does not exist (`LogError`): raft handles it itself, for example by sending a snapshot;
  * a configuration change that the present configuration forbids (`ConfChangeError`). A bug or a broken log raises
    `etcdkit.base.invariant.InvariantError` instead.
"""


class RaftError(Exception):
    """A step that was refused; nothing has changed."""

    text = "raft: refused"

    def __init__(self) -> None:
        super().__init__(self.text)


class ProposalDropped(RaftError):
    """There is no leader, or it cannot take proposals now. The proposer may try again."""

    text = "raft proposal dropped"


class StepLocalMessage(RaftError):
    """A peer sent a message of a type that only this process may send."""

    text = "raft: cannot step raft local message"


class StepPeerNotFound(RaftError):
    """A response came from a node that is not in the configuration (any more)."""

    text = "raft: cannot step as peer not found"


class LogError(Exception):
    """A log position that cannot be read."""


class LogCompacted(LogError):
    """The position lies before the first entry that is kept."""

    def __init__(self) -> None:
        super().__init__("requested index is unavailable due to compaction")


class LogUnavailable(LogError):
    """The position lies after the last entry."""

    def __init__(self) -> None:
        super().__init__("requested entry at index is unavailable")


class SnapshotOutOfDate(LogError):
    """A newer snapshot is already there."""

    def __init__(self) -> None:
        super().__init__("requested index is older than the existing snapshot")


class SnapshotTemporarilyUnavailable(LogError):
    """The storage is still preparing a snapshot; raft asks again later."""

    def __init__(self) -> None:
        super().__init__("snapshot is temporarily unavailable")


class ConfChangeError(Exception):
    """The change does not fit the configuration that it was applied to."""
