"""The alarm CORRUPT, and the requests about alarms that clients do not send in a run.

That alarm stops all work on keys and leases, so it is raised only after the verdict, in the applier of one member.
"""

from typing import Any, Final

from etcdkit.base.errors import Corrupt, EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_pb2 import CORRUPT, NONE, NOSPACE, AlarmRequest
from etcdkit.state.apply.applier import Applier
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO
from sim.workloads.requests import Compact, Delete, LeaseGrant, LeaseRevoke, Put, Range, to_proposal

REQUESTS: Final = (Put(b"k", b""), Range(b"k", b""), Delete(b"k", b""), Compact(1), LeaseGrant(1, 1), LeaseRevoke(1))
MEMBER: Final = 7  # no client uses it
UNKNOWN_ACTION: Final = 9


def check_alarms(applier: Applier) -> None:
    """Raise InvariantError. The alarms are the same afterwards."""
    corrupt, full = [(MEMBER, CORRUPT)], [(MEMBER, NOSPACE)]
    for action, alarm, expected, is_corrupt in (
        (AlarmRequest.ACTIVATE, NONE, [], False),
        (AlarmRequest.ACTIVATE, CORRUPT, corrupt, True),
        (AlarmRequest.ACTIVATE, NOSPACE, full, True),
        (UNKNOWN_ACTION, CORRUPT, [], True),
        (AlarmRequest.GET, NONE, full + corrupt, True),
        (AlarmRequest.GET, NOSPACE, full, True),
        (AlarmRequest.DEACTIVATE, NOSPACE, full, True),
        (AlarmRequest.DEACTIVATE, CORRUPT, corrupt, False),
        (AlarmRequest.DEACTIVATE, CORRUPT, [], False),
    ):
        request = AlarmRequest(action=action, memberID=MEMBER, alarm=alarm)  # type: ignore[arg-type]
        answer = _apply(applier, kinds.ALARM, request)
        alarms = rpc_pb2.AlarmResponse.FromString(answer.body).alarms if isinstance(answer, Answer) else None
        if alarms is None or [(each.memberID, each.alarm) for each in alarms if each.memberID == MEMBER] != expected:
            raise InvariantError(f"action {action} on alarm {alarm} gave {alarms} instead of {expected}")
        for each in REQUESTS if is_corrupt else [Range(b"k", b"")]:  # a write would change the store
            if isinstance(_apply(applier, *to_proposal(each)), Corrupt) != is_corrupt:
                raise InvariantError(f"after action {action} on alarm {alarm}, the alarm CORRUPT is wrong for {each}")


def _apply(applier: Applier, kind: int, request: Any) -> object:
    try:
        return applier._dispatch(kind, request, NO_AUTH_INFO, 0)
    except EtcdError as error:
        return error
