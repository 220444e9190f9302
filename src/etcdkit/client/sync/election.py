# Generated from client/aio/election.py by tools/generate_sync_client.py. Do not edit.
"""Elections: a lock whose holder, the leader, publishes a value."""

from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from inspect import iscoroutinefunction

from etcdkit.base.display.reprs import describe
from etcdkit.client.core.failure import is_outage
from etcdkit.client.durations import Duration, Ttl
from etcdkit.client.errors import LeaseLost
from etcdkit.client.log import Reminder, logger
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import put_request, txn_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.lease import RETRY_SECONDS
from etcdkit.client.sync.lock import Lock
from etcdkit.client.sync.places import follow_first, read_holders
from etcdkit.client.sync.runtime import Flag, cancel_when, resolve
from etcdkit.client.sync.scope import Scope
from etcdkit.client.sync.store import Store
from etcdkit.client.values import KeyValue


class Leadership(Lock):
    """A lock whose holder tells all others a value."""

    def proclaim(self, value: Text) -> None:
        """Replace the value. Raise LeaseLost if this candidate leads no longer.

        It is also the value that is written again after a restore, even if this call fails.

        ```python
        with client.election("leader").campaign("host-a") as leadership:
            leadership.proclaim("host-a, ready")
        ```
        """
        hold = self._hold
        fence, entry = hold.is_held, put_request(hold._key, to_bytes(value), lease=hold._lease.id)
        hold._value = entry.value
        answer = self._client.call(method.KV_TXN, txn_request([fence.build(self._client.space)], [entry]))
        if not answer.succeeded:
            raise LeaseLost
        hold._written_at = answer.header.revision


def _is_loss(error: BaseException) -> bool:
    """Return whether it ends only this term. A group comes from a task group of the work."""
    if isinstance(error, BaseExceptionGroup):
        return all(_is_loss(each) for each in error.exceptions)
    return isinstance(error, LeaseLost) or is_outage(error)


def _pause(scope: Scope) -> None:
    """Raise Closed if the client is closed."""
    scope.wait_for(Flag(), RETRY_SECONDS)


class Election:
    """An election: one candidate leads, the others wait for their turn.

    ```python
    with client.election("leader").campaign("host-a"):
        print("host-a leads")
    ```
    """

    def __init__(self, client: Store, name: Text) -> None:
        self._client = client
        self._name = name
        self._prefix = client.space.key(name) + b"/"

    def __repr__(self) -> str:
        return describe(self, name=to_bytes(self._name))

    def campaign(self, value: Text, *, ttl: Ttl = 10, timeout: Duration | None = None) -> Leadership:
        """Return the leadership: its block begins when this candidate leads, and ends it.

        ```python
        with client.election("leader").campaign("host-a", ttl=10, timeout=60) as leadership:
            print("host-a leads since revision", leadership.revision)
        ```
        """
        return Leadership(self._client, self._name, ttl, timeout, to_bytes(value))

    def run[Value](self, value: Text, work: Callable[[Leadership], Value], *, ttl: Ttl = 10) -> Value:
        """Campaign, call `work` as the leader, and return its result. After a loss, campaign and call it again.

        ```python
        def clean_up(leadership: Leadership) -> None:
            while not leadership.lost.wait(0.1):
                runs = client.update("runs", lambda old: old.text + "x" if old else "x", when=leadership.is_held)
                if len(runs.value) >= 3:
                    return


        client.election("cleaner").run("host-a", clean_up)
        ```

        When `lost` is set, the asynchronous client cancels `work`, and waits for its end. A thread cannot be cancelled,
        so there `work` must check `lost`. Either can be too late: only writes with `when=leadership.is_held` are safe.

        It is also a loss if `work` raises LeaseLost, fails because the cluster cannot be reached or is full, or returns
        after the leadership was lost. Any other exception of `work` is passed on. During an outage, it keeps
        campaigning, and the logger `etcdkit.election` warns once a minute.

        The client's `close` sets `lost`, too. When `work` has ended, the leader resigns, and this raises Closed.
        """
        if not callable(work):
            raise TypeError(f"work must be a function that takes the leadership, not {type(work).__name__}")
        if iscoroutinefunction(work):
            raise TypeError("Client cannot run a coroutine function: give run() a plain function")
        scope, reminder = Scope(self._client), Reminder("etcdkit.election")
        while True:
            leadership = self.campaign(value, ttl=ttl)
            try:
                with leadership, cancel_when(leadership.lost):
                    scope.set_at_close(leadership.lost)
                    scope._lifecycle.note_callback(leadership)
                    outcome = work(leadership)
                    return resolve(outcome)
            except Exception as error:
                if not _is_loss(error):
                    raise
                if is_outage(error):
                    reminder.warn("campaigning again in %r after: %r", self._name, error)
                elif not scope.is_closed_anywhere:
                    logger().warning("the leadership of %r is lost: campaigning again", self._name)
            finally:
                scope._lifecycle.callbacks.pop(leadership, None)
                scope._lifecycle.wakers.pop(leadership.lost, None)
            _pause(scope)

    def leader(self) -> KeyValue | None:
        """Return the key of the leader, with its value; None if there is no leader.

        ```python
        leader = client.election("leader").leader()
        print(leader.text if leader else "no leader")
        ```
        """
        return next(iter(read_holders(self._client, self._prefix, 1)), None)

    def observe(self) -> Iterator[KeyValue]:
        """Yield who leads, and again for each new leader or value. `follow` also tells that there is no leader.

        ```python
        election = client.election("leader")
        with election.campaign("host-a"):
            for leader in election.observe():
                print(leader.text, "leads")
                break
        ```
        """
        with closing(self.follow()) as leaders:
            for leader in leaders:
                if leader is not None:
                    yield leader

    def follow(self) -> Generator[KeyValue | None]:
        """Yield what `leader` would return, and again after each change.

        ```python
        for leader in client.election("leader").follow():
            print(leader.text if leader else "no leader")
            break
        ```
        """
        last: object = self  # neither a leader nor None
        with closing(follow_first(self._client, self._prefix)) as leaders:
            for leader in leaders:
                if leader != last:
                    yield leader
                last = leader
