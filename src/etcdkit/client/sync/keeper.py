# Generated from client/aio/keeper.py by tools/generate_sync_client.py. Do not edit.
"""Chooses the client that renews, watches and releases something that is held.

That is the program's client, so holding costs no further connection. After a `close` it is the client's spare, which
the program cannot close. All such work runs in a block of the spare, so its connections end with the last holder.
"""

import sys
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from etcdkit.client.sync.lifecycle import Lifecycle
from etcdkit.client.sync.runtime import Background, Flag, Outcome, resolve


class Keeper[AnyClient]:
    """For one holder, from now on. A thin client has neither a lifecycle nor a spare."""

    def __init__(self, client: AnyClient) -> None:
        spare: Any = getattr(client, "_spare", None)
        has_spare = spare is not None
        self.spare: AnyClient = spare if has_spare else client
        self.lifecycle: Lifecycle = spare.owner_lifecycle if has_spare else Lifecycle()
        self.block: AbstractContextManager[object] = spare if has_spare else nullcontext()
        self._client = client
        self.closings = self.lifecycle.closings

    @property
    def client(self) -> AnyClient:
        """The client for the next request. Use it only in `block`."""
        # At the interpreter's exit, the spare cannot import what its first connection needs.
        return self.spare if self.lifecycle.is_closed_since(self.closings) and not sys.is_finalizing() else self._client

    def background(self, work: Callable[[Flag], Outcome[object]], name: str, idle_seconds: float = 0.0) -> Background:
        """Return background work that runs in `block`. `idle_seconds` is as in `Background`."""

        def run(stopping: Flag) -> None:
            with self.block:
                resolve(work(stopping))

        return Background(run, name, idle_seconds)
