"""Request reader: takes JSON values one after the other from a body, as they arrive, and converts them."""

import asyncio
import codecs
from collections.abc import Callable
from contextlib import nullcontext
from typing import Any, Final

from etcdkit.api.gateway.exchange import Exchange
from etcdkit.api.gateway.go_json import Incomplete, JsonError, parse_first
from etcdkit.base.loop.tasks import run_in_turns
from etcdkit.state.mvcc.answer import Steps

# How long an incomplete request may become; the largest message fits, with base64 and JSON.
WAITING_CHARACTERS_MAX: Final = 4 * 1024 * 1024
# Longer texts are converted one at a time: parsed, a text may take thirty times its size.
SHORT_CHARACTERS_MAX: Final = 64 * 1024
# A value can only end, and most errors only appear, at one of these characters: no parsing before one arrives.
_ENDS: Final = frozenset('}]"el0123456789\n')


class RequestReader:
    """Reads JSON values from a body that may come in pieces."""

    def __init__(self, exchange: Exchange, encode: Callable[[Any], Steps[bytes]], long_texts: asyncio.Lock) -> None:
        """`encode` makes a message of a value. All readers share `long_texts`."""
        self._exchange = exchange
        self._encode = encode
        self._long_texts = long_texts
        self._decode = codecs.getincrementaldecoder("utf-8")("replace").decode
        self._text = ""
        self._is_ended = False

    async def read_only(self) -> bytes:
        """Return the message of the first value of the complete body, which may be empty. Raise JsonError."""
        pieces = []
        while (piece := await self._exchange.read()) is not None:
            pieces.append(piece)
        self._text = b"".join(pieces).decode("utf-8", "replace")
        try:
            return await self._take_first()
        except EOFError:
            return b""

    async def _take_first(self) -> bytes:
        async with self._long_texts if len(self._text) > SHORT_CHARACTERS_MAX else nullcontext():
            value, end = parse_first(self._text)
            self._text = self._text[end:]
            return await run_in_turns(self._encode(value))

    async def next(self) -> bytes:
        """Return the next message once it is complete. Raise EOFError after the last, JsonError if it is invalid."""
        while True:
            if self._text:
                await asyncio.sleep(0)  # one piece may have a million values
                try:
                    return await self._take_first()
                except Incomplete:
                    if self._is_ended:
                        raise
                except EOFError:
                    self._text = ""
            if self._is_ended:
                raise EOFError
            await self._read_more()

    async def _read_more(self) -> None:
        """Read until a character arrives that can end a value, or until the body ends."""
        while True:
            piece = await self._exchange.read()
            self._is_ended = piece is None
            more = self._decode(piece or b"", self._is_ended)
            self._text += more
            if len(self._text) > WAITING_CHARACTERS_MAX:
                raise JsonError("http: request body too large")
            if self._is_ended or not _ENDS.isdisjoint(more):
                return
