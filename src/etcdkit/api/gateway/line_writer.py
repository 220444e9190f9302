"""Writes the lines of streamed responses, in slices."""

from collections.abc import Hashable
from functools import partial
from typing import Final

from etcdkit.api.gateway.exchange import PART_BYTES, Exchange
from etcdkit.api.gateway.lines import Lines, Text
from etcdkit.api.gateway.paths import Rpc
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.pb.rpc_table import RPC_BY_NAME

WATCH_PATH: Final = RPC_BY_NAME["Watch/Watch"].path
KEEP_ALIVE_PATH: Final = RPC_BY_NAME["Lease/LeaseKeepAlive"].path


class LineWriter:
    """Holds the texts that the streams of a gateway share."""

    def __init__(self) -> None:
        self._texts: dict[Hashable, Text] = {}

    def open(self, rpc: Rpc) -> Lines:
        return Lines(self._texts, rpc.response, is_watch=rpc.path == WATCH_PATH)

    async def write_oldest(self, exchange: Exchange, rpc: Rpc, lines: Lines) -> None:
        text = lines.oldest_text
        kind = "long lines" if text.size > PART_BYTES else "short lines"  # a small event must not wait for large ones
        wait = _go_on if rpc.path == KEEP_ALIVE_PATH else partial(wait_for_turn, kind)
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
