"""Effects: what the raft loop must do for a member, in this order: write, send, apply, answer reads."""

from etcdkit.pb.raft_values import Entry, HardState, Message, Snapshot


class Write:
    """One write to the WAL. Once it is on disk, and not before, the raft loop calls `Member.persisted(write)`.

    Without `must_sync` there is nothing to write: its responses only wait for earlier writes.
    """

    __slots__ = ("entries", "hard_state", "snapshot", "responses", "must_sync")

    def __init__(
        self,
        entries: list[Entry],
        hard_state: HardState | None,
        snapshot: Snapshot | None,
        responses: list[Message],
        must_sync: bool,
    ) -> None:
        self.entries = entries
        self.hard_state = hard_state
        self.snapshot = snapshot
        self.responses = responses
        self.must_sync = must_sync


class Apply:
    """Committed entries to apply in order. Afterwards the raft loop calls `Member.applied(apply)`."""

    __slots__ = ("entries",)

    def __init__(self, entries: list[Entry]) -> None:
        self.entries = entries

    def split(self, index: int) -> tuple[Apply, Apply]:
        """Return the entries before `index`, and the others."""
        first = Apply([entry for entry in self.entries if entry.index < index])
        rest = Apply([entry for entry in self.entries if entry.index >= index])
        return first, rest


class Effects:
    """The effects of one step. A field is None or an empty list if there is nothing to do."""

    __slots__ = ("write", "messages", "apply", "confirmed_reads", "leader_changed")

    def __init__(self) -> None:
        self.write: Write | None = None
        self.messages: list[Message] = []
        self.apply: Apply | None = None
        self.confirmed_reads: list[tuple[bytes, int]] = []  # (context, index that must be applied before the answer)
        self.leader_changed = False
