"""Tells whether the reader refuses a log."""

from etcdkit.base.invariant import StorageError
from tests.support.storage.logs import read_bytes


def is_refused(data: bytes | bytearray) -> bool:
    try:
        read_bytes(data)
    except StorageError:
        return True
    return False
