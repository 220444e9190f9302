"""Reads the key of a put and the revision of a response from their bytes. Parsing both costs a tenth of a whole put."""

from __future__ import annotations

from typing import Final

KEY_TAG: Final = 0x0A
VALUE_TAG: Final = 0x12
REVISION_TAG: Final = 0x18
# Three bytes of a varint; a longer value is left to the parser.
LENGTH_BITS_MAX: Final = 21


def find_only_key(put: bytes) -> bytes:
    """Return the key of a PutRequest that is one short key, then one value, and nothing else; otherwise nothing."""
    size = len(put)
    if size < 2 or put[0] != KEY_TAG or put[1] > 127:
        return b""
    key_end = 2 + put[1]
    if key_end >= size or put[key_end] != VALUE_TAG:
        return b""
    at, length, shift = key_end + 1, 0, 0
    while at < size and shift < LENGTH_BITS_MAX:
        length |= (put[at] & 127) << shift
        at, shift = at + 1, shift + 7
        if put[at - 1] < 128:
            return put[2:key_end] if at + length == size else b""
    return b""


def find_revision(response: bytes) -> int:
    """Return the revision of a response that is empty or begins as `HeaderEncoder` makes it; 0 if it has none."""
    if not response:
        return 0
    at = 2
    for _ in range(2):  # the ids of the cluster and the member
        at += 1
        while response[at] > 127:
            at += 1
        at += 1
    revision = shift = 0
    has_more = response[at] == REVISION_TAG
    while has_more:
        at += 1
        revision |= (response[at] & 127) << shift
        shift, has_more = shift + 7, response[at] > 127
    return revision
