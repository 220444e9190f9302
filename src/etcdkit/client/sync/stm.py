# Generated from client/aio/stm.py by tools/generate_sync_client.py. Do not edit.
"""Optimistic transactions (software transactional memory): read, compute, and write unless what was read has changed.

All reads of one attempt are at one revision, and its writes are kept back until its end. So attempts are serializable.
Only a conflict is repeated. After another error the write may have been carried out, and the caller gets that error.
"""

from collections.abc import Callable
from random import random
from typing import Final

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import Compacted
from etcdkit.client.deadlines import deadline_after, seconds_until
from etcdkit.client.durations import CallTimeout, to_timeout
from etcdkit.client.errors import Conflict, LeaseLost
from etcdkit.client.operations import Condition, IsHeld, delete, lease_id, mod, put
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT, RpcTimeout
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.lease import Lease
from etcdkit.client.sync.runtime import Outcome, resolve, sleep
from etcdkit.client.sync.store import Store
from etcdkit.client.sync.txn import Txn
from etcdkit.client.values import KeyValue
from etcdkit.pb import rpc_pb2 as rpc

# In each conflict another writer succeeds. This many in a row suggest that the function writes the key itself.
ATTEMPTS_MAX: Final = 1_000
# The pause after a conflict is random, and its bound grows: writers that have met do not meet again at once.
PAUSE_SECONDS_STEP: Final = 0.002
PAUSE_SECONDS_MAX: Final = 0.05
# A request near the end gets this long, or the whole timeout if that is less: cut short, a write would leave doubt.
REQUEST_SECONDS_MIN: Final = 2.0


class Attempts:
    """The attempts of one call. Its own `timeout` covers them all; the client's covers each request."""

    def __init__(self, timeout: CallTimeout) -> None:
        self._has_default = timeout is USE_DEFAULT
        seconds = None if timeout is USE_DEFAULT else to_timeout(timeout)
        self._deadline = deadline_after(seconds)
        self._least_seconds = min(seconds or 0.0, REQUEST_SECONDS_MIN)
        self._conflicts = 0

    @property
    def timeout(self) -> RpcTimeout:
        """For the next request. Raise Conflict if no time is left: a write that is not sent leaves no doubt."""
        if self._has_default:
            return USE_DEFAULT
        seconds = seconds_until(self._deadline)
        if seconds == 0:
            raise Conflict if self._conflicts else Conflict("the timeout was over before anything was written")
        return None if seconds is None else max(seconds, self._least_seconds)

    def pause(self) -> None:
        """Wait after a conflict. Raise Conflict if there shall be no further attempt."""
        self._conflicts += 1
        sleep(random() * min(self._conflicts * PAUSE_SECONDS_STEP, PAUSE_SECONDS_MAX))
        if self._conflicts >= ATTEMPTS_MAX:
            raise Conflict


class Stm:
    """The keys as one attempt of `client.transact` sees them: at one revision, and with its own writes."""

    def __init__(self, client: Store, attempts: Attempts, when: Condition | None = None) -> None:
        self._client = client
        self._attempts = attempts
        self._fence = () if when is None else (when,)
        self._revision = 0
        self._written_at = 0  # the revision of the commit
        self._read: dict[bytes, KeyValue | None] = {}
        self._written: dict[bytes, KeyValue | None] = {}  # None: deleted
        self._is_compacted = False  # a read has failed because `_revision` is removed
        self._is_over = False

    def __repr__(self) -> str:
        return describe(self, read=list(self._read), written=list(self._written))

    def get(self, key: Text) -> KeyValue | None:
        """Return a key, or None if it does not exist. After an own `put` its revisions and version are 0.

        ```python
        price = client.transact(lambda stm: stm.get("price"))
        ```
        """
        name = self._name(key)
        if name in self._written:
            return self._written[name]
        while name not in self._read:
            request = rpc.RangeRequest(key=self._client.space.key(name), revision=self._revision)
            try:
                response = self._client.call(method.KV_RANGE, request, timeout=self._attempts.timeout)
            except Compacted:
                self._is_compacted = True
                raise
            self._revision = self._revision or response.header.revision
            # Of first reads that run side by side, only one chooses the revision; the others are repeated.
            if self._revision in (request.revision, response.header.revision):
                self._read[name] = self._client.space.kv(response.kvs[0]) if response.kvs else None
        return self._read[name]

    def put(self, key: Text, value: Text, *, lease: Lease | int | None = None) -> None:
        """Write a key at the end. If it was read before, it keeps its lease, unless `lease` is given; 0 is none.

        ```python
        client.transact(lambda stm: stm.put("price", "12"))
        ```
        """
        name = self._name(key)
        if lease is None:
            old = self._written.get(name, self._read.get(name))
            lease = old.lease if old else 0
        self._written[name] = KeyValue(name, to_bytes(value), 0, 0, 0, lease_id(lease))

    def delete(self, key: Text) -> None:
        """Delete a key at the end.

        ```python
        client.transact(lambda stm: stm.delete("price"))
        ```
        """
        self._written[self._name(key)] = None

    def _name(self, key: Text) -> bytes:
        if self._is_over:
            raise RuntimeError("the transaction is over: use it only inside the function that transact() calls")
        return to_bytes(key)

    def _commit(self) -> bool:
        """Return False after a conflict. Raise if the caller's own condition does not hold."""
        if self._written:
            txn = Txn(self._client).when(*self._fence)
            txn.when(*(mod(key) == (found.mod_revision if found else 0) for key, found in self._read.items()))
            txn.then(*(put(key, kv.value, lease=kv.lease) if kv else delete(key) for key, kv in self._written.items()))
            if result := txn.commit(timeout=self._attempts.timeout):
                self._written_at = result.revision
                return True
        if self._fence and not Txn(self._client).when(*self._fence).commit(timeout=self._attempts.timeout):
            if isinstance(self._fence[0], IsHeld):
                raise LeaseLost("it is not held any more: nothing was written")
            raise Conflict("the condition does not hold: nothing was written")
        return not self._written


def run_transaction[Value](
    client: Store,
    work: Callable[[Stm], Outcome[Value]],
    when: Condition | None,
    timeout: CallTimeout,
) -> Value:
    """See `Client.transact`."""
    attempts = Attempts(timeout)
    while True:
        stm = Stm(client, attempts, when)
        try:
            client._lifecycle.note_callback(stm)
            result: Value = resolve(work(stm))
            if not stm._is_compacted and stm._commit():
                return result
        except Compacted:
            if not stm._is_compacted:
                raise
        finally:
            stm._is_over = True
            client._lifecycle.callbacks.pop(stm, None)
        attempts.pause()


def update_key(
    client: Store,
    key: Text,
    change: Callable[[KeyValue | None], Outcome[Text]],
    when: Condition | None,
    timeout: CallTimeout,
) -> KeyValue:
    """See `Client.update`."""

    def work(stm: Stm) -> tuple[Stm, KeyValue | None, bytes]:
        old = stm.get(key)
        value = to_bytes(resolve(change(old)))
        stm.put(key, value)
        return stm, old, value

    done: tuple[Stm, KeyValue | None, bytes] = run_transaction(client, work, when, timeout)
    stm, old, value = done
    if old is None:
        return KeyValue(to_bytes(key), value, stm._written_at, stm._written_at, 1, 0)
    return old._replace(value=value, mod_revision=stm._written_at, version=old.version + 1)
