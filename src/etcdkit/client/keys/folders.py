"""Lists what is right below a prefix.

    keys     /a/b/1  /a/b/2  ...  /a/c  /a/d/1
    list     /a/    ->   /a/b/ (a folder)   /a/c (a key)   /a/d/ (a folder)

etcd has no folders. A folder is found by its first key, and the next read begins behind its last one; so a listing
costs at most one small read per folder, however many keys that contains. Reads grow where keys or small folders lie
side by side.
"""

from typing import Final, NamedTuple

from etcdkit.client.keys.prefix import PrefixReader
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

# So many names cost less than a round trip. A page must be longer than a small folder, or it would never grow.
PAGE_NAMES_MIN: Final = 32


class ListedName(NamedTuple):
    name: bytes
    is_folder: bool
    first: kv_pb2.KeyValue  # the key itself, or the first one of the folder; without its value

    @property
    def following(self) -> bytes:
        """Where the listing goes on."""
        return prefix_end(self.name) if self.is_folder else self.name + ZERO_BYTE


class FolderReader(PrefixReader[ListedName]):
    keys_only = True

    def __init__(self, prefix: bytes, separator: bytes, *, start: bytes = b"") -> None:
        if not separator:
            raise ValueError("the separator must not be empty")
        super().__init__(prefix, start=start)
        self._prefix = prefix
        self._separator = separator

    def take(self, answer: rpc.RangeResponse) -> list[ListedName]:
        found: list[ListedName] = []
        needed = 0  # keys of the page, up to the first one of its last name
        for position, pair in enumerate(answer.kvs, 1):
            # A separator at the very beginning belongs to the name: `/` alone would be a folder without a name.
            cut = pair.key.find(self._separator, len(self._prefix) + 1)
            name = pair.key if cut < 0 else pair.key[: cut + len(self._separator)]
            if not found or found[-1].name != name:
                found.append(ListedName(name, cut >= 0, pair))
                needed = position
        following = found[-1].following if found else self.start
        self._advance(answer, [each.name for each in found], following, max(2 * needed, PAGE_NAMES_MIN))
        return found
