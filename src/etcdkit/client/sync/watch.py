# Generated from client/aio/watch.py by tools/generate_sync_client.py. Do not edit.
"""A watch: the changes of a key or of all keys with a prefix, in order."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import TYPE_CHECKING

from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.client.errors import Closed, explain
from etcdkit.client.rpc.client import USE_DEFAULT
from etcdkit.client.rpc.watch_state import cancel_text
from etcdkit.client.sync.runtime import read_watch
from etcdkit.client.values import Event

if TYPE_CHECKING:
    from etcdkit.client.rpc.watch import Watcher
    from etcdkit.client.space import Space


class Watch:
    """Yields each change once, without a gap, whatever happens to connections and members.

    ```python
    with client.watch(prefix="config/") as changes:
        client.put("config/timeout", "30")
        for change in changes:
            print(change.kv.name, "deleted" if change.is_delete else change.kv.text)
            break
    ```

    In the block the watch is active: no change after its begin is missed. Iteration raises Compacted if the cluster has
    removed changes that were not read yet; then read the keys again and watch from that revision on. It ends when the
    watch or its client is closed.
    """

    def __init__(self, watcher: Watcher, space: Space) -> None:
        self._watcher = watcher
        self._space = space
        self._events: deque[Event] = deque()
        self._has_begun = False
        self.revision = 0  # of the last change that was read, or at which there was none

    def __enter__(self) -> Watch:
        self._begin()
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __iter__(self) -> Iterator[Event]:
        while True:
            try:
                event = self.read()
            except Closed:
                return
            yield event

    def read(self, timeout: float | None = None) -> Event:
        """Return the next change. Raise TimeoutError if none comes in so many seconds, and Closed after `close`.

        ```python
        revision = client.put("price", "12")
        with client.watch("price", since=revision) as changes:
            change = changes.read(timeout=60)
        ```
        """
        if timeout is None and not self._has_begun:
            self._begin()
        while not self._events:
            try:
                response = read_watch(self._watcher, timeout)
            except EtcdError as error:
                raise explain(error) from None
            if response is None:
                raise Closed
            if response.canceled:
                if response.compact_revision:
                    compacted = Compacted()
                    compacted.revision = response.compact_revision
                    raise compacted
                raise EtcdError(cancel_text(response))
            self.revision = response.header.revision
            self._events.extend(map(self._space.event, response.events))
        return self._events.popleft()

    def _begin(self) -> None:
        """Wait until the cluster watches. Raise Unreachable if that takes longer than the client's timeout."""
        try:
            self._watcher.start(USE_DEFAULT)
        except EtcdError as error:
            raise explain(error) from None
        self._has_begun = True

    def close(self) -> None:
        """End the watch, as the end of its block does.

        ```python
        changes = client.watch("price")
        changes.close()
        ```
        """
        self._watcher.close()
