# Generated from client/aio/txn.py by tools/generate_sync_client.py. Do not edit.
"""A transaction: conditions, and what to do if they hold or not, as one step of the cluster."""

from etcdkit.base.display.reprs import describe
from etcdkit.client.durations import CallTimeout
from etcdkit.client.operations import Condition, Operation, TxnResult
from etcdkit.client.queues.format import JOBS, JobPut
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import Operation as Request
from etcdkit.client.rpc.request import is_read_only, range_request, txn_request
from etcdkit.client.space import Space
from etcdkit.client.sync.scope import Scope
from etcdkit.client.sync.store import Store
from etcdkit.pb import rpc_pb2 as rpc


def _checked[Part: (Condition, Operation)](
    parts: tuple[Part, ...], advice: str, *, are_conditions: bool = False
) -> tuple[Part, ...]:
    for part in parts:
        if not hasattr(part, "build") or isinstance(part, Condition) != are_conditions:
            raise TypeError(f"{advice}, not {type(part).__name__}")
    return parts


def _build(operations: tuple[Operation, ...], space: Space, revision: int) -> list[Request]:
    if not any(isinstance(operation, JobPut) for operation in operations):
        return [operation.build(space) for operation in operations]
    others = (operation.build(space) for operation in operations if not isinstance(operation, JobPut))
    written = {request.key for request in others if isinstance(request, rpc.PutRequest)}
    requests: list[Request] = []
    for position, operation in enumerate(operations):
        if not isinstance(operation, JobPut):
            requests.append(operation.build(space))
        elif operation.id_key in written:
            requests.append(operation.build_refusal())
        else:
            requests.append(operation.build_at(revision, position))
            written.add(operation.id_key or b"")
    return requests


def read_revision(client: Store, jobs: list[JobPut], timeout: CallTimeout) -> int:
    """Return the revision for the keys of new jobs; 0 if none needs one."""
    for job in jobs:
        if not job.delay_seconds:
            request = range_request(job.prefix + JOBS, count_only=True)
            return (client.call(method.KV_RANGE, request, timeout=timeout)).header.revision
    return 0


class Txn:
    """Collects the parts; nothing is sent before `commit`, and each `commit` sends all of them.

    ```python
    moved = client.txn().when(mod("a") == 7, missing("b")).then(put("b", "1"), delete("a")).commit()
    if moved:
        print("moved at revision", moved.revision)
    ```
    """

    def __init__(self, client: Store) -> None:
        self._client = client
        self._conditions: tuple[Condition, ...] = ()
        self._then: tuple[Operation, ...] = ()
        self._otherwise: tuple[Operation, ...] = ()

    def __repr__(self) -> str:
        return describe(self, when=list(self._conditions), then=list(self._then), otherwise=list(self._otherwise))

    def __bool__(self) -> bool:
        raise TypeError("a transaction is neither true nor false: call commit() to send it and get its result")

    def when(self, *conditions: Condition) -> Txn:
        """Add conditions; all of them must hold.

        ```python
        txn = client.txn().when(exists("a"), missing("b"))
        ```
        """
        self._conditions += _checked(
            conditions, 'when() takes conditions such as mod("a") == 7 or lock.is_held', are_conditions=True
        )
        return self

    def then(self, *operations: Operation) -> Txn:
        """Add operations for the case that the conditions hold.

        ```python
        txn = client.txn().when(missing("b")).then(put("b", "1"), delete("a"))
        ```
        """
        self._then += _checked(operations, "then() takes put(), get() and delete() of etcdkit")
        return self

    def otherwise(self, *operations: Operation) -> Txn:
        """Add operations for the other case.

        ```python
        txn = client.txn().when(missing("b")).then(put("b", "1")).otherwise(get("b"))
        ```
        """
        self._otherwise += _checked(operations, "otherwise() takes put(), get() and delete() of etcdkit")
        return self

    def commit(self, *, timeout: CallTimeout = USE_DEFAULT) -> TxnResult:
        """Carry it out. Either all operations of one case are done, or none.

        ```python
        result = client.txn().then(get("a"), get(prefix="users/")).commit()
        a, users = result.results
        ```
        """
        space = self._client.space
        then, otherwise = self._then, self._otherwise  # another thread or task may add more meanwhile
        conditions, jobs = self._conditions, [each for each in then + otherwise if isinstance(each, JobPut)]
        client = Scope(self._client) if jobs else self._client
        revision = read_revision(client, jobs, timeout)
        request = txn_request(
            [condition.build(space) for condition in conditions],
            _build(then, space, revision),
            _build(otherwise, space, revision),
        )
        target = method.KV_TXN_READ if is_read_only(request) else method.KV_TXN
        response = client.call(target, request, timeout=timeout)
        operations = then if response.succeeded else otherwise
        results = [operation.read(part, space) for operation, part in zip(operations, response.responses, strict=True)]
        return TxnResult(response.succeeded, response.header.revision, results)
