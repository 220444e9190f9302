"""What a range filters and sorts by, and what keys_only returns: the fields of a KeyValue besides its value."""

from etcdkit.state.mvcc.key_history import main_of
from etcdkit.state.mvcc.key_value import describe, encode_key_value


class KvState:
    """One key at one revision."""

    __slots__ = ("key", "created", "modified", "version", "lease_id")

    def __init__(self, key: bytes, created: int, modified: int, version: int, lease_id: int) -> None:
        self.key = key
        self.created = created
        self.modified = modified
        self.version = version
        self.lease_id = lease_id

    def encode(self) -> bytes:
        """Return the KeyValue without a value."""
        return encode_key_value(self.key, self.created, self.modified, self.version, b"", self.lease_id)


def parse_state(record: bytes, stored: bytes, drops_lease: bool) -> KvState:
    """Return the state of the put that the bucket `key` has under `record`."""
    key, created, version, lease_id = describe(stored)
    return KvState(key, created, main_of(record), version, 0 if drops_lease else lease_id)
