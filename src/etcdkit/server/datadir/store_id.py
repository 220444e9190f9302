"""The random ID that ties a store to its log. One copy is in the store, the other in `wal/store-id`.

Cluster and member IDs cannot do that: they may follow from the flags, so a cluster that is made again can have them.
The log gets its copy first. The file has these words:

    ID [SHA-256 of the bbolt file imported for this log] [unlogged] [began-empty] [words of later releases]
"""

import hashlib
import secrets
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.base.disk.presence import exists
from etcdkit.storage.files import storage_errors

ID_DIGITS: Final = 32
# Two random IDs agree in so many digits with a chance of 1 in 10^22. So a few flipped bits do not make another ID.
_EQUAL_DIGITS_MIN: Final = 24
_DIGEST_DIGITS: Final = 64
_UNLOGGED: Final = b"unlogged"
_BEGAN_EMPTY: Final = b"began-empty"


class IdFile(NamedTuple):
    store_id: bytes = b""
    import_digest: bytes = b""
    has_unlogged_data: bool = False  # the log began beside a database with keys, so it cannot rebuild the store
    began_empty: bool = False  # it certainly did not. Earlier releases have recorded neither
    unknown: tuple[bytes, ...] = ()

    @property
    def may_lack_keys(self) -> bool:
        """Whether the log may have begun beside a database. An unknown word may be a corrupt one that said so."""
        return bool(self.import_digest or self.has_unlogged_data or (self.unknown and not self.began_empty))

    def encode(self) -> bytes:
        words = [self.store_id, self.import_digest, _UNLOGGED if self.has_unlogged_data else b""]
        if self.began_empty:
            words.append(_BEGAN_EMPTY)
        return b" ".join(filter(None, [*words, *self.unknown]))


def read_id_file(path: Path) -> IdFile:
    with storage_errors(f"cannot read {path}"):
        content = path.read_bytes() if exists(path) else b""
    words = content[ID_DIGITS:].split()
    digest = next((word for word in words if len(word) == _DIGEST_DIGITS), b"")
    unknown = tuple(word for word in words if word not in (digest, _UNLOGGED, _BEGAN_EMPTY))
    return IdFile(parse_id(content[:ID_DIGITS]), digest, _UNLOGGED in words, _BEGAN_EMPTY in words, unknown)


def make_id() -> bytes:
    return secrets.token_hex(ID_DIGITS // 2).encode()


def parse_id(stored: bytes) -> bytes:
    """Return the ID, with "0" for each corrupt digit; nothing if too little of it is left."""
    digits = b"0123456789abcdef"
    if len(stored) != ID_DIGITS or sum(byte in digits for byte in stored) < _EQUAL_DIGITS_MIN:
        return b""
    return bytes(byte if byte in digits else digits[0] for byte in stored)


def is_same_id(one: bytes, other: bytes) -> bool:
    """An unknown ID is the same as no other."""
    return sum(left == right for left, right in zip(one, other, strict=False)) >= _EQUAL_DIGITS_MIN


def digest_of_file(path: Path) -> bytes:
    with storage_errors(f"cannot read {path}"), path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest().encode()
