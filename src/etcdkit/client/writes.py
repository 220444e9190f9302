"""Writes that may be repeated, and sent to a second member if the first one is slow: a hung member delays no recipe."""

from typing import Any, Final

from google.protobuf.message import Message

from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import Method


def _hedged[Answer: Message](plain: Method[Answer]) -> Method[Answer]:
    return Method(plain.path, plain.answer, repeatable=True, is_hedged=True)


# A second lease has no keys, and expires.
GRANT: Final = _hedged(method.LEASE_GRANT)
REVOKE: Final = _hedged(method.LEASE_REVOKE)
# Its conditions must make a second execution harmless, however late that comes.
IDEMPOTENT_TXN: Final = _hedged(method.KV_TXN)


def is_write(target: Method[Any]) -> bool:
    """Return whether a call may change something."""
    is_read = target.is_hedged or target in (method.MAINTENANCE_STATUS, method.MAINTENANCE_HASH_KV)
    return not is_read or target in (GRANT, REVOKE, IDEMPOTENT_TXN)
