"""Reads the revision of a response from its first bytes, since a large response is not parsed for the audit log."""

from __future__ import annotations

from typing import Final

REVISION_TAG: Final = 0x18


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
