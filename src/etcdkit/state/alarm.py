"""The alarms of the cluster: which members are out of space, which are corrupt.

An alarm is a pair (member id, type). In the `alarm` bucket, the marshalled AlarmMember is the key and the value is
empty. Alarms are raised and disarmed only through the log.

Upstream: server/etcdserver/api/v3alarm.
"""

from collections.abc import Callable

from etcdkit.pb import rpc_pb2
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.records import encode_alarm

NONE = rpc_pb2.NONE
NOSPACE = rpc_pb2.NOSPACE
CORRUPT = rpc_pb2.CORRUPT


def name_alarm(alarm: int) -> str:
    """Return the name of an alarm's type; for an unknown type its number, as Go prints it."""
    return rpc_pb2.AlarmType.Name(alarm) if alarm in rpc_pb2.AlarmType.values() else str(alarm)  # type: ignore[arg-type]


class AlarmStore:
    """Alarms in memory, mirrored in the backend."""

    def __init__(self, backend: BucketStore) -> None:
        self._raised: dict[int, set[int]] = {}  # type -> member ids; Invariant: equals the bucket.
        self.on_disarmed: Callable[[int, int], None] = lambda member_id, alarm: None
        self.recover(backend)

    def recover(self, backend: BucketStore) -> None:
        """Read what `backend` holds."""
        self._backend = backend
        self._raised.clear()
        for key, _ in backend.scan(buckets.ALARM, b"", None):
            alarm = rpc_pb2.AlarmMember.FromString(key)
            self._raised.setdefault(alarm.alarm, set()).add(alarm.memberID)

    def activate(self, member_id: int, alarm: int) -> bool:
        """Raise an alarm; return whether it is new."""
        members = self._raised.setdefault(alarm, set())
        if member_id in members:
            return False
        members.add(member_id)
        self._backend.put(buckets.ALARM, encode_alarm(member_id=member_id, alarm=alarm), b"")
        return True

    def deactivate(self, member_id: int, alarm: int) -> bool:
        """Disarm an alarm; return whether it was raised."""
        members = self._raised.get(alarm, set())
        if member_id not in members:
            return False
        members.remove(member_id)
        self._backend.delete(buckets.ALARM, encode_alarm(member_id=member_id, alarm=alarm))
        self.on_disarmed(member_id, alarm)
        return True

    def list_alarms(self, alarm: int = NONE) -> list[rpc_pb2.AlarmMember]:
        """Return the raised alarms of one type, or of all for NONE, in a fixed order."""
        return [
            _message(member_id, raised)
            for raised in sorted(self._raised)
            if alarm in (NONE, raised)
            for member_id in sorted(self._raised[raised])
        ]

    def get_ids(self, alarm: int) -> list[int]:
        """Return the members that have this alarm, sorted."""
        return sorted(self._raised.get(alarm, ()))

    def is_raised(self, alarm: int) -> bool:
        return bool(self._raised.get(alarm))


def _message(member_id: int, alarm: int) -> rpc_pb2.AlarmMember:
    return rpc_pb2.AlarmMember(memberID=member_id, alarm=alarm)  # type: ignore[arg-type]
