"""Finds typed text in keys, in any case and in any script. Bytes that are no UTF-8 match only themselves."""

from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end


class SearchText:
    def __init__(self, typed: bytes, *, at_start: bool = False) -> None:
        self._typed = typed
        self._folded = _fold(typed)
        self._at_start = at_start

    def is_in(self, key: bytes) -> bool:
        """The bytes are compared too, because the typed ones may be only a part of a letter."""
        if self._at_start:
            return key.startswith(self._typed) or _fold(key).startswith(self._folded)
        return self._typed in key or self._folded in _fold(key)

    def skip_after(self, key: bytes) -> bytes:
        """Return where the next match can be; ZERO_BYTE if nowhere. So a search at the start reads few other keys."""
        if self._at_start:
            for length in range(1, min(len(key), 4 * len(self._folded)) + 1):
                if self._excludes(key[:length]):
                    return prefix_end(key[:length])
        return key + ZERO_BYTE

    def _excludes(self, beginning: bytes) -> bool:
        """Return whether no key with this beginning matches."""
        try:
            folded = beginning.decode().casefold()
        except UnicodeDecodeError:  # It may end within a letter.
            return False
        return not (self.is_in(beginning) or self._typed.startswith(beginning) or self._folded.startswith(folded))


def _fold(data: bytes) -> str:
    return data.decode(errors="surrogateescape").casefold()
