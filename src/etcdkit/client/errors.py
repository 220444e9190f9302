"""Errors that the client adds to those of etcd (`etcdkit.base.errors`). All can be pickled."""

from etcdkit.base.errors import (
    ABORTED,
    CANCELED,
    FAILED_PRECONDITION,
    INVALID_ARGUMENT,
    UNAVAILABLE,
    Compacted,
    EtcdError,
    PossiblyApplied,
)


class Unreachable(EtcdError):
    """No member could be reached, or none answered in time. A request raises one of the two subclasses."""

    code = UNAVAILABLE
    text = "no member could be reached"


class NotSent(Unreachable):
    """No write has reached a member, so nothing was changed: the call may be repeated. Reads raise it, too."""

    is_unsent = True


class OutcomeUnknown(Unreachable, PossiblyApplied):
    """A write was sent, and no answer came. It may have been carried out, or may still be."""


class Restored(Compacted):
    """A watch has found its cluster at an older revision, or with another id. `revision` is the present one."""

    text = "the cluster was restored from a backup, or replaced: read the keys again, and watch from there on"


class LeaseLost(EtcdError):
    """The lease of a lock, a candidate or a job has ended, or its key was deleted."""

    code = UNAVAILABLE
    text = "the lease was lost while waiting"


class Closed(EtcdError):
    """A watch or a mirror was read after it, or its client, was closed."""

    code = CANCELED
    text = "the watch is closed"


class InvalidSettings(EtcdError):
    """The keys of `client.settings` do not fit the model. The text names the keys, and never shows a value."""

    code = INVALID_ARGUMENT
    text = "the settings are invalid"


class QueueEmpty(TimeoutError):
    """`queue.take` found no free job within its timeout. A timeout in the job's own work never has this class."""


class JobRunning(EtcdError):
    """A job cannot be cancelled or removed while a worker has it."""

    code = FAILED_PRECONDITION
    text = "the job is running: try again when its attempt has ended"


class Conflict(EtcdError):
    """`update` or `transact` gave up: other writers came first each time, or the time is over. Nothing was written."""

    code = ABORTED
    text = "the keys were changed by others at each attempt"
