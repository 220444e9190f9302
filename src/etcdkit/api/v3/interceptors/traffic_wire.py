"""Reads fields from the first bytes of a response: a large one is not parsed for the audit log or `top`."""

from typing import Final

from etcdkit.base.varint import decode_varint

REVISION_TAG: Final = 0x18
# The way to a key: WatchResponse.events, Event.kv, KeyValue.key.
EVENT_KEY_TAGS: Final = (0x5A, 0x12, 0x0A)


def find_event_key(start: bytes) -> bytes:
    """Return the key of the first event of a WatchResponse, as far as `start` has it; nothing if it has no event."""
    at = depth = 0
    while at < len(start):
        tag = start[at]
        try:
            number, at = decode_varint(start, at + 1)
        except ValueError:
            break
        if tag == EVENT_KEY_TAGS[depth]:
            depth += 1
            if depth == len(EVENT_KEY_TAGS):
                return start[at : at + number]
        elif tag & 7 == 2:  # the number is the length of a field that is skipped
            at += number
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
