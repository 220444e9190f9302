"""Writes the lines of streamed responses, in slices."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from etcdkit.api.gateway.exchange import PART_BYTES, Exchange
from etcdkit.api.gateway.lines import Lines, Text
from etcdkit.api.gateway.pacer import Pacer
from etcdkit.api.gateway.paths import Rpc
from etcdkit.pb.rpc_table import RPC_BY_NAME

WATCH_PATH: Final = RPC_BY_NAME["Watch/Watch"].path
KEEP_ALIVE_PATH: Final = RPC_BY_NAME["Lease/LeaseKeepAlive"].path


class LineWriter:
    """What the streams of a gateway share: texts and time."""

    def __init__(self) -> None:
        self._texts: dict[Hashable, Text] = {}
        # Two, so that a small event does not wait behind large ones.
        self._short_lines = Pacer("short lines")
        self._long_lines = Pacer("long lines")

    def open(self, rpc: Rpc) -> Lines:
        return Lines(self._texts, rpc.response, is_watch=rpc.path == WATCH_PATH)

    async def write_oldest(self, exchange: Exchange, rpc: Rpc, lines: Lines) -> None:
        text = lines.oldest_text
        pacer = self._long_lines if text.size > PART_BYTES else self._short_lines
        wait = _go_on if rpc.path == KEEP_ALIVE_PATH else pacer.wait
        await wait()
        while not text.maybe_finish():
            await wait()
        chunks = [lines.make_oldest_head(), *text.chunks]
        if text.size > PART_BYTES:
            await exchange.write_long(chunks, wait)
        else:
            await exchange.write(b"".join(chunks))


async def _go_on() -> None:
    """Keep-alives never wait."""
