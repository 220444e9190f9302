"""Why a data directory cannot be served. The text names the cause, and ends with a command that helps, if one does."""

from enum import StrEnum

from etcdkit.base.invariant import StorageError


class Reason(StrEnum):
    LOCKED = "locked"
    TOO_NEW = "too new"
    UNREADABLE = "unreadable"
    MISMATCH = "mismatch"  # the files are of different members or timelines
    LOG_MISSING = "log missing"
    LOG_CORRUPT = "log corrupt"
    LOG_BEHIND = "log behind"
    SNAP_MISSING = "snap missing"
    # With these three, the log is intact, and no sign says that it is of another store.
    STORE_CORRUPT = "store corrupt"
    STORE_MISSING = "store missing"
    STORE_BEHIND = "store behind"
    # These are known only from the repair record.
    STORE_DIFFERS = "store differs"
    ENTRIES_LOST = "entries lost"
    REPLACED = "replaced"


class StartRefusal(StorageError):
    """A repair reports only the `cause`: while a member repairs itself, the operator must not follow the `advice`."""

    def __init__(
        self, reason: Reason, cause: str, *, advice: str = "", obstacle: str = "", damage: StorageError | None = None
    ) -> None:
        super().__init__(f"{cause}. {advice}" if advice else cause)
        self.reason = reason
        self.cause = cause
        self.advice = advice
        self.obstacle = obstacle  # why self-repair does not help
        self.damage = damage  # the error of an attempt to start, if this refusal only repeats it

    def with_obstacle(self, obstacle: str) -> StartRefusal:
        return StartRefusal(self.reason, self.cause, advice=self.advice, obstacle=obstacle, damage=self.damage)
