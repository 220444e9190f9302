"""The bodies of POST /leases/batch, with which etcdkit members forward many keep-alives at once.

    request    lease IDs
    response   the same IDs, then a TTL for each

All numbers are signed, big-endian, and 8 bytes long.
"""

import struct
from collections.abc import Sequence
from typing import Final

LEASES_BATCH_PATH: Final = "/leases/batch"
NUMBER_BYTES: Final = 8
# A few milliseconds of work for the follower, which answers them in one turn.
BATCH_LEASES_MAX: Final = 1024
# In place of a TTL. It does not say that the lease is missing: only a single renewal asks a quorum about that.
NOT_RENEWED: Final = 0


def encode_numbers(numbers: Sequence[int]) -> bytes:
    return struct.pack(f">{len(numbers)}q", *numbers)


def decode_numbers(body: bytes) -> Sequence[int]:
    """Raise struct.error if the last number is incomplete."""
    return struct.unpack(f">{len(body) // NUMBER_BYTES}q", body)


def find_ttls(request: bytes, response: bytes) -> Sequence[int] | None:
    """Return the TTLs, or None if the response does not belong to the request."""
    if len(response) != 2 * len(request) or not response.startswith(request):
        return None
    return decode_numbers(response[len(request) :])
