"""Tells a peer whose process has exited from one that is only slow or cut off.

A peer is down if all its streams are closed, in both directions, and each of its URLs refuses a connection. While a
proxy in front of a peer restarts, the streams that the peer has dialled stay open. A timeout proves nothing.
"""

import asyncio
from typing import Final

from etcdkit.base.go.urls import Url
from etcdkit.transport.peer.client import PeerFailure, dial
from etcdkit.transport.peer.urls import UrlPicker
from etcdkit.transport.peer.world import World

# The pause before each attempt. A process that exits may close its listener a moment after its streams.
PAUSES_SECONDS: Final = (0.0, 0.01, 0.03, 0.1, 0.3)


class DownCheck:
    """Counts the streams of one peer. Reports it at most once for each time that the last one closes."""

    def __init__(self, member_id: int, *, world: World, picker: UrlPicker) -> None:
        self._member_id = member_id
        self._world = world
        self._picker = picker
        self._open_streams = 0
        self._task: asyncio.Task[None] | None = None
        self._is_closed = False

    def on_stream_opened(self) -> None:
        self._open_streams += 1
        self._cancel()

    def on_stream_closed(self) -> None:
        self._open_streams -= 1
        assert self._open_streams >= 0
        if not self._open_streams and not self._is_closed:
            self._task = self._world.start(self._check())

    def close(self) -> None:
        self._is_closed = True
        self._cancel()

    def _cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    async def _check(self) -> None:
        for seconds in PAUSES_SECONDS:
            await asyncio.sleep(seconds)
            if all([await self._is_refused(url) for url in self._picker.urls]):
                self._world.receiver.report_down(self._member_id)
                return

    async def _is_refused(self, url: Url) -> bool:
        try:
            connection = await dial(self._world, url)
        except ConnectionRefusedError:
            return True
        except FileNotFoundError:
            return url.is_socket
        except PeerFailure, OSError:
            return False
        connection.close()
        return False
