"""The parts of a transaction: conditions on keys, and operations.

client.txn().when(mod("a") == 7, missing("b")).then(put("b", "1")).otherwise(get("b")).commit()
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final, Protocol, get_args

from etcdkit.base.display.reprs import describe
from etcdkit.client.rpc import request as build
from etcdkit.client.rpc.request import Operation as RpcOperation
from etcdkit.client.space import Space, Text, to_bytes, to_number
from etcdkit.client.values import Order
from etcdkit.pb import rpc_pb2 as rpc


class HasId(Protocol):
    """A Lease or an AsyncLease."""

    id: int


class Condition:
    """A comparison of one field of a key with a value."""

    __slots__ = ("_field", "_operand", "_sign")

    def __init__(self, compared: Field, sign: str, operand: int | Text) -> None:
        self._field = compared
        self._sign = sign
        is_text = isinstance(operand, str | bytes)
        if is_text != (compared.target == "value") or isinstance(operand, bool) or operand is None:
            wanted = "text or bytes" if compared.target == "value" else "an integer"
            raise TypeError(f"{compared.target}() is compared with {wanted}, not {type(operand).__name__}")
        self._operand = to_bytes(operand) if isinstance(operand, str) else operand

    def __repr__(self) -> str:
        operand = self._operand if isinstance(self._operand, int) else "..."
        return describe(self, key=self._field.key, test=f"{self._field.target} {self._sign} {operand}")

    def build(self, space: Space) -> rpc.Compare:
        return build.compare(self._field.target, space.key(self._field.key), self._sign, self._operand)

    def __bool__(self) -> bool:
        raise TypeError("a condition is checked by the cluster: pass it to when(...)")


class IsHeld(Condition):
    """True while the key of a holder exists. `key` has its namespace, so that any client can check it."""

    __slots__ = ("_is_lost",)

    def __init__(self, key: bytes, revision: int, is_lost: Callable[[], bool] = bool) -> None:
        super().__init__(create(key), "=", revision)
        self._is_lost = is_lost

    def build(self, space: Space) -> rpc.Compare:
        compare = super().build(Space())
        if self._is_lost():  # a restore may bring its key back
            compare.create_revision = -1
        return compare

    def __reduce__(self) -> tuple[type[IsHeld], tuple[Text, int]]:
        """A copy for another process cannot ask the holder."""
        return IsHeld, (self._field.key, self.build(Space()).create_revision)


class Field:
    """A field of a key, to be compared with == != < or >."""

    __slots__ = ("key", "target")
    __hash__ = None  # type: ignore[assignment]

    def __init__(self, target: str, key: Text) -> None:
        self.target = target
        self.key = key

    def __repr__(self) -> str:
        return describe(self, key=self.key, target=self.target)

    def __eq__(self, operand: int | Text) -> Condition:  # type: ignore[override]
        return Condition(self, "=", operand)

    def __ne__(self, operand: int | Text) -> Condition:  # type: ignore[override]
        return Condition(self, "!=", operand)

    def __lt__(self, operand: int | Text) -> Condition:
        return Condition(self, "<", operand)

    def __gt__(self, operand: int | Text) -> Condition:
        return Condition(self, ">", operand)


def mod(key: Text) -> Field:
    """The revision of the key's last change; 0 if there is no such key.

    ```python
    client.txn().when(mod("a") == 7).then(delete("a")).commit()
    ```
    """
    return Field("mod", key)


def create(key: Text) -> Field:
    """The revision at which the key was created; 0 if there is no such key.

    ```python
    client.txn().when(create("a") < 7).then(delete("a")).commit()
    ```
    """
    return Field("create", key)


def version(key: Text) -> Field:
    """How often the key was written since its creation; 0 if there is no such key.

    ```python
    client.txn().when(version("a") > 1).then(delete("a")).commit()
    ```
    """
    return Field("version", key)


def value(key: Text) -> Field:
    """The key's value. If there is no such key, every comparison is false.

    ```python
    client.txn().when(value("a") == "1").then(put("a", "2")).commit()
    ```
    """
    return Field("value", key)


def exists(key: Text) -> Condition:
    """True if there is such a key.

    ```python
    client.txn().when(exists("a")).then(put("a", "2")).commit()
    ```
    """
    return version(key) > 0


def missing(key: Text) -> Condition:
    """True if there is no such key.

    ```python
    client.txn().when(missing("a")).then(put("a", "1")).commit()
    ```
    """
    return version(key) == 0


class Operation(Protocol):
    """One operation of a transaction."""

    def build(self, space: Space) -> RpcOperation: ...

    def read(self, answer: rpc.ResponseOp, space: Space) -> Any:
        """Return the operation's result."""


class Put:
    __slots__ = ("_key", "_lease", "_value")

    def __init__(self, key: Text, written: Text, lease: int) -> None:
        self._key = key
        self._value = to_bytes(written)
        self._lease = lease

    def __repr__(self) -> str:
        return describe(self, key=self._key, lease=self._lease or None)

    def build(self, space: Space) -> rpc.PutRequest:
        return rpc.PutRequest(key=space.key(self._key), value=self._value, lease=self._lease)

    def read(self, answer: rpc.ResponseOp, space: Space) -> None:
        return None


class Get:
    __slots__ = ("_key", "_prefix")

    def __init__(self, key: Text | None, prefix: Text | None) -> None:
        self._key = key
        self._prefix = prefix

    def __repr__(self) -> str:
        return describe(self, key=self._key, prefix=self._prefix)

    def build(self, space: Space) -> rpc.RangeRequest:
        first, end = space.key_or_prefix(self._key, self._prefix)
        return rpc.RangeRequest(key=first, range_end=end)

    def read(self, answer: rpc.ResponseOp, space: Space) -> Any:
        found = list(space.kvs(answer.response_range.kvs))
        return found if self._prefix is not None else found[0] if found else None


class Delete:
    __slots__ = ("_key", "_prefix")

    def __init__(self, key: Text | None, prefix: Text | None) -> None:
        self._key = key
        self._prefix = prefix

    def __repr__(self) -> str:
        return describe(self, key=self._key, prefix=self._prefix)

    def build(self, space: Space) -> rpc.DeleteRangeRequest:
        first, end = space.key_or_prefix(self._key, self._prefix)
        return rpc.DeleteRangeRequest(key=first, range_end=end)

    def read(self, answer: rpc.ResponseOp, space: Space) -> int:
        return answer.response_delete_range.deleted


class Built:
    """A request of a recipe, whose keys have their namespace. It has no result."""

    def __init__(self, request: RpcOperation) -> None:
        self._request = request

    def build(self, space: Space) -> RpcOperation:
        return self._request

    def read(self, answer: rpc.ResponseOp, space: Space) -> None:
        return None


def put(key: Text, value: Text, *, lease: HasId | int = 0) -> Operation:
    """Write a key. Its result is None; the revision is that of the transaction.

    ```python
    with client.lease(ttl=10) as lease:
        client.txn().when(missing("a")).then(put("a", "1", lease=lease)).commit()
    ```
    """
    return Put(key, value, lease_id(lease))


def get(key: Text | None = None, *, prefix: Text | None = None) -> Operation:
    """Read a key; the result is a KeyValue or None. With `prefix`: a list.

    ```python
    a, users = client.txn().then(get("a"), get(prefix="users/")).commit().results
    ```
    """
    return Get(key, prefix)


def delete(key: Text | None = None, *, prefix: Text | None = None) -> Operation:
    """Delete a key, or all that begin with `prefix`; the result is how many there were.

    ```python
    a, sessions = client.txn().then(delete("a"), delete(prefix="sessions/")).commit().results
    ```
    """
    return Delete(key, prefix)


class _NotBegun(int):
    """The id of a lease before its block. It is 0, but no write takes it: the key would never expire."""


NOT_BEGUN: Final[int] = _NotBegun()


def lease_id(lease: HasId | int) -> int:
    """Return the id of a lease that a caller gave as an object or as its id."""
    number = to_number(getattr(lease, "id", lease), "the id of a lease")  # type: ignore[arg-type]
    if number is NOT_BEGUN:
        raise RuntimeError(
            "the lease has not begun: use it in the block of client.lease(ttl), or take client.grant_lease(ttl)"
        )
    return number


@dataclass(slots=True)
class TxnResult:
    """The outcome of a transaction. It is true if the conditions were."""

    succeeded: bool
    revision: int
    results: list[Any] = field(default_factory=list)  # of the operations that were carried out, in their order

    def __bool__(self) -> bool:
        return self.succeeded


def sorted_range(order: Order, *, reverse: bool) -> rpc.RangeRequest:
    """Return a request for keys in this order, without its range."""
    if order not in get_args(Order):
        raise ValueError(f"unknown order {order!r}: use one of {', '.join(get_args(Order))}")
    if order == "key" and not reverse:
        return rpc.RangeRequest()  # the natural order; asking for it would only make the member sort
    direction = rpc.RangeRequest.DESCEND if reverse else rpc.RangeRequest.ASCEND
    return rpc.RangeRequest(sort_target=rpc.RangeRequest.SortTarget.Value(order.upper()), sort_order=direction)
