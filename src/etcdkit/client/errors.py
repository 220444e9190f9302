"""Errors that the client adds to those of etcd (`etcdkit.base.errors`)."""

from __future__ import annotations

from typing import Final

from etcdkit.base.errors import ABORTED, CANCELED, UNAVAILABLE, EtcdError
from etcdkit.client.rpc.errors import CANCELED_TEXT, DEADLINE_TEXT, RPC_PREFIX

_UNCLEAR_TEXTS: Final = (DEADLINE_TEXT, CANCELED_TEXT, RPC_PREFIX, "latest balancer error", "connection error")


class Unreachable(EtcdError):
    """No member could be reached, or none answered in time. A write may have been carried out nevertheless."""

    code = UNAVAILABLE
    text = "no member could be reached"


class LeaseLost(EtcdError):
    """The lease of a lock, a candidate or a job has ended, or its key was deleted."""

    code = UNAVAILABLE
    text = "the lease was lost while waiting"


class Closed(EtcdError):
    """A watch was read after it, or its client, was closed."""

    code = CANCELED
    text = "the watch is closed"


class Conflict(EtcdError):
    """`update` or `transact` gave up: other writers came first each time, or the time is over. Nothing was written."""

    code = ABORTED
    text = "the keys were changed by others at each attempt"


def explain(error: EtcdError) -> EtcdError:
    """Return an error that names endpoint and cause, instead of gRPC's words."""
    if error.reason and error.text.startswith(_UNCLEAR_TEXTS):
        return Unreachable(error.reason, error.code)
    return error
