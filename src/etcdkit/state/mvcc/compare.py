"""Evaluates the compares of a transaction.

All keys of its range must satisfy a compare. If there is no key, a compare of values is false, and any other target
counts as 0. A target value that the client did not set is 0, or the empty value; an unknown target compares as equal,
an unknown result is true.
"""

from typing import Any, Final

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import Compare
from etcdkit.state.mvcc.answer import Steps
from etcdkit.state.mvcc.key_history import main_of
from etcdkit.state.mvcc.key_state import KvState
from etcdkit.state.mvcc.read_view import ReadView

_EQUAL: Final = Compare.EQUAL
_GREATER: Final = Compare.GREATER
_LESS: Final = Compare.LESS
_NOT_EQUAL: Final = Compare.NOT_EQUAL

_VERSION: Final = Compare.VERSION
_CREATE: Final = Compare.CREATE
_MOD: Final = Compare.MOD
_VALUE: Final = Compare.VALUE
_LEASE: Final = Compare.LEASE
# The field of a target has the same name in Compare and in KeyValue. Values that are set for another one are ignored.
_FIELDS: Final[dict[int, str]] = {
    _VERSION: "version",
    _CREATE: "create_revision",
    _MOD: "mod_revision",
    _VALUE: "value",
    _LEASE: "lease",
}


def holds_steps(view: ReadView, compare: Compare) -> Steps[bool]:
    """Return whether `compare` holds for all keys of its range."""
    if compare.target in (_VERSION, _CREATE, _MOD, _LEASE):
        return (yield from _numbers_hold_steps(view, compare))
    is_empty = True
    for records in view.walk(compare.key, compare.range_end, view.revision, view.slice_kvs):
        for record in records:
            if not holds_for(view, compare, record):
                return False
            is_empty = False
            if view.is_slice_full():
                yield
                view.keyspace.check_not_compacted(view.revision)
        if view.is_slice_full():
            yield
    return not is_empty or holds_for(view, compare, None)


def _numbers_hold_steps(view: ReadView, compare: Compare) -> Steps[bool]:
    """Compare what the index knows, so that no value is read."""
    target: int = compare.target
    result: int = compare.result
    wanted = getattr(compare, _FIELDS[target])
    is_empty = True
    for keys in view.walk_keys(compare.key, compare.range_end, view.revision, view.slice_kvs):
        states = yield from view.states_steps(keys, view.revision, target != _LEASE)
        if not all(_satisfies(result, _number_of(state, target), wanted) for state in states):
            return False
        is_empty = is_empty and not states
        if view.is_slice_full():
            yield
    return not is_empty or holds_for(view, compare, None)


def _number_of(state: KvState, target: int) -> int:
    if target == _VERSION:
        return state.version
    if target == _CREATE:
        return state.created
    return state.modified if target == _MOD else state.lease_id


def holds_for(view: ReadView, compare: Compare, record: bytes | None) -> bool:
    """Return whether `compare` holds for one record of its range; None: for a range without keys."""
    target = compare.target
    field = _FIELDS.get(target)
    if field is None:
        return _satisfies(compare.result, 0, 0)
    if record is None:
        return target != _VALUE and _satisfies(compare.result, 0, getattr(compare, field))
    return _satisfies(compare.result, _find_target(view, compare, target, record), getattr(compare, field))


def _find_target(view: ReadView, compare: Compare, target: int, record: bytes) -> Any:
    """Return the compared value of a record: from the index if it is known there, so that no value is copied."""
    if target == _MOD:
        return main_of(record)
    if (target == _VERSION or target == _CREATE) and not compare.range_end:
        known = view.keyspace.index.created_and_version(compare.key, view.revision)
        if known is not None:
            return known[1] if target == _VERSION else known[0]
    view.spend(1, 0)
    return getattr(KeyValue.FromString(view.read(record)), _FIELDS[target])


def _satisfies(result: int, found: Any, wanted: Any) -> bool:
    if result == _EQUAL:
        return bool(found == wanted)
    if result == _GREATER:
        return bool(found > wanted)
    if result == _LESS:
        return bool(found < wanted)
    if result == _NOT_EQUAL:
        return bool(found != wanted)
    return True
