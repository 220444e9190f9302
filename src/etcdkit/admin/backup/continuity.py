"""Checks whether a cluster continues the history of the archives; otherwise the next archive must be full.

It does if it has exactly the archived keys at the last archived revision. Less proves nothing: a cluster that was
restored or emptied uses the same revisions for other changes.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from etcdkit.admin.archive.key_state import KeyState, digest_key
from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.client.rpc.client import RpcClient

# One read asks for so much, so that it keeps no member busy for long.
PAGE_KEYS_MAX: Final = 1000
PAGE_BYTES_MAX: Final = 1024 * 1024
# As the beginning of a range: the first key. As its end: no end.
ALL_KEYS: Final = b"\0"


class Break(NamedTuple):
    """Why the archives cannot be continued."""

    reason: str
    ends_history: bool = False


def history_ended(sign: str) -> Break:
    return Break(f"{sign}: the cluster was restored, emptied or replaced", ends_history=True)


def find_break(client: RpcClient, state: KeyState) -> Break | None:
    """Compare the cluster with the archived keys. Raise EtcdError."""
    try:
        for begin, end, keys in _list_pages(state):
            found = client.kv.get(begin, range_end=end, revision=state.revision, limit=len(keys) + 1).kvs
            if [digest_key(kv) for kv in found] != [state.keys[key] for key in keys]:
                return history_ended(f"revision {state.revision} is another one than in the last archive")
    except Compacted:
        return Break(f"a compaction passed revision {state.revision}, the last one in the archives")
    except FutureRev:
        return history_ended(f"revision {state.revision} of the last archive is in the future")
    return None


def _list_pages(state: KeyState) -> Iterator[tuple[bytes, bytes, list[bytes]]]:
    """Yield ranges that cover all possible keys, each with the archived keys in it."""
    begin, size = ALL_KEYS, 0
    keys: list[bytes] = []
    for key in sorted(state.keys):
        if len(keys) == PAGE_KEYS_MAX or size >= PAGE_BYTES_MAX:
            yield begin, key, keys
            begin, keys, size = key, [], 0
        keys.append(key)
        size += state.keys[key].size_bytes
    yield begin, ALL_KEYS, keys
