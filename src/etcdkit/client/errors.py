"""Errors that the client adds to those of etcd (`etcdkit.base.errors`)."""

from __future__ import annotations

import warnings
from importlib import import_module
from typing import Any

from etcdkit.base.errors import ABORTED, CANCELED, INVALID_ARGUMENT, UNAVAILABLE, Compacted, EtcdError, PossiblyApplied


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


class Conflict(EtcdError):
    """`update` or `transact` gave up: other writers came first each time, or the time is over. Nothing was written."""

    code = ABORTED
    text = "the keys were changed by others at each attempt"


def explain(error: EtcdError, *, is_write: bool = False) -> EtcdError:
    """Deprecated: use `etcdkit.explain`."""
    explained: EtcdError = _moved("explain")(error, is_write=is_write)
    return explained


def is_transient(error: EtcdError) -> bool:
    """Deprecated: use `etcdkit.is_transient`."""
    return bool(_moved("is_transient")(error))


def _moved(name: str) -> Any:
    module = "etcdkit.client.core.failure"  # loaded late, because it imports this one
    warnings.warn(f"{__name__}.{name} is deprecated: use etcdkit.{name}", DeprecationWarning, stacklevel=3)
    return getattr(import_module(module), name)
