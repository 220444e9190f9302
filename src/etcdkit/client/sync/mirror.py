# Generated from client/aio/mirror.py by tools/generate_sync_client.py. Do not edit.
"""A copy of all keys with a prefix in memory, kept current by a watch."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.client.errors import Closed
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.runtime import Background, Flag
from etcdkit.client.sync.watch import Watch
from etcdkit.client.values import Event, KeyValue

if TYPE_CHECKING:
    from etcdkit.client.sync.client import Client

# How often the background looks whether it shall end, and its pause after an error.
LOOK_SECONDS: Final = 0.5


class Mirror(Mapping[str, KeyValue]):
    """Reading it costs no request. Names are keys without the prefix.

    ```python
    with client.mirror("config/") as config:
        print(config["timeout"].text, len(config), "timeout" in config)
    ```
    """

    def __init__(self, client: Client, prefix: Text) -> None:
        self._client = client
        self._prefix = to_bytes(prefix)
        self._found: dict[str, KeyValue] = {}
        self.revision = 0  # up to which all changes are in it
        self.error: EtcdError | None = None  # why it is not kept current now

    def __enter__(self) -> Mirror:
        self._read_all()
        self._following = Background(self._follow, f"mirror {self._prefix!r}")
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._following.stop()

    def __getitem__(self, name: str) -> KeyValue:
        return self._found[name]

    def __iter__(self) -> Iterator[str]:
        return iter(tuple(self._found))

    def __len__(self) -> int:
        return len(self._found)

    def _read_all(self) -> None:
        revision, found = self._client.read_all(self._prefix)
        self._found = {self._name(kv): kv for kv in found}
        self.revision = revision

    def _follow(self, stopping: Flag) -> None:
        while not stopping.is_set():
            try:
                with self._client.watch(prefix=self._prefix, since=self.revision + 1) as events:
                    self._take_events(events, stopping)
            except Compacted:
                self._start_again(stopping)
            except Closed as error:  # the client was closed
                self.error = error
                return
            except EtcdError as error:
                self.error = error
                stopping.wait_for(LOOK_SECONDS)

    def _take_events(self, events: Watch, stopping: Flag) -> None:
        self.error = None
        while not stopping.is_set():
            try:
                self._take(events.read(LOOK_SECONDS))
            except TimeoutError:
                continue

    def _start_again(self, stopping: Flag) -> None:
        """Changes were missed: read everything."""
        try:
            self._read_all()
        except EtcdError as error:
            self.error = error
            stopping.wait_for(LOOK_SECONDS)

    def _take(self, event: Event) -> None:
        name = self._name(event.kv)
        if event.is_delete:
            self._found.pop(name, None)
        else:
            self._found[name] = event.kv
        self.revision = event.kv.mod_revision

    def _name(self, kv: KeyValue) -> str:
        return kv.key[len(self._prefix) :].decode(errors="surrogateescape")
