"""Says why a member gives no backup: gRPC's own text for nearly every cause is "context deadline exceeded"."""

from collections.abc import Sequence
from typing import Final

from etcdkit.admin.errors import AdminError
from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import Failure, classify, explain

WITHOUT_MAJORITY: Final = "a member without a quorum answers only `etcdctl snapshot save FILE`"


def describe_failure(error: EtcdError | AdminError) -> str:
    """Return the cause in plain words. An AdminError has the failed call, if any, as its `__cause__`."""
    call = error if isinstance(error, EtcdError) else error.__cause__
    if not isinstance(call, EtcdError):
        return str(error)
    return f"{explain(call)} ({WITHOUT_MAJORITY})" if _may_lack_quorum(call) else str(explain(call))


def combine_failures(failures: Sequence[tuple[str, EtcdError | AdminError]]) -> AdminError:
    """Return one error with the cause at each endpoint: a member that is down must not hide a full disk."""
    if not failures:
        return AdminError("no endpoints are given")
    endpoints_by_cause: dict[str, list[str]] = {}
    for endpoint, error in failures:
        endpoints_by_cause.setdefault(describe_failure(error), []).append(endpoint)
    text = "; ".join(f"{', '.join(endpoints)}: {cause}" for cause, endpoints in endpoints_by_cause.items())
    _, last = failures[-1]
    if isinstance(last, EtcdError):
        return AdminError(text)
    last.args = (text,)  # Its class decides the exit code.
    return last


def _may_lack_quorum(error: EtcdError) -> bool:
    """Return whether a member has received the call, and has no leader or has let it wait."""
    if classify(error) is Failure.NO_LEADER or error.text.startswith("etcdserver: request timed out"):
        return True
    return not error.is_unsent and error.reason.startswith("no answer in time")
