"""The part of a snapshot file that has the keys, users and roles of the v2 API.

    bbolt pages | the v2 store as JSON | zeros | mark, size of the JSON | SHA-256 of all that
                '--------- the trailer: whole pages --------------------'

Upstream restores such a file: bbolt takes what follows its last page for free space. A bucket would not do: upstream
would keep it for ever, and its later snapshots would bring outdated v2 keys back.

A trailer without JSON says that the member has v2 keys or users, and has withheld them from this client.

Only a file that ends with its SHA-256 has a trailer. A database that was made of a snapshot may still have the bytes.
"""

import os
import struct
from pathlib import Path
from typing import Final

from etcdkit.base.disk.file_digest import DIGEST_BYTES, has_digest
from etcdkit.storage.bolt.pages import PAGE_BYTES_DEFAULT, BoltError

_MARK: Final = b"etcdkit: the v2 store.\0\1"
_FOOTER: Final = struct.Struct(f">{len(_MARK)}sQ")


def encode_trailer(v2_json: bytes, *, is_withheld: bool = False) -> bytes:
    """Return the bytes between a bbolt file and its SHA-256. Without a v2 store, there are none."""
    assert not (v2_json and is_withheld)
    if not v2_json and not is_withheld:
        return b""
    return v2_json + encode_trailer_end(len(v2_json))


def encode_trailer_end(json_bytes: int) -> bytes:
    """Return what follows so many bytes of JSON. With none, that is the whole trailer of a withheld store."""
    return bytes(_count_zeros(json_bytes)) + _FOOTER.pack(_MARK, json_bytes)


def append_trailer(path: Path, v2_json: bytes, *, is_withheld: bool = False) -> None:
    """Add the trailer to a bbolt file that has no SHA-256 yet. Raise OSError."""
    with open(path, "ab") as file:
        file.write(encode_trailer(v2_json, is_withheld=is_withheld))


def has_trailer(path: Path) -> bool:
    """Return whether the snapshot has a v2 store. Raise OSError."""
    return bool(_read_json_bytes(path))


def lacks_withheld_store(path: Path) -> bool:
    """Raise OSError."""
    return _read_json_bytes(path) == 0


def read_trailer(path: Path) -> bytes:
    """Return the v2 store of a snapshot as JSON; nothing if it has none. Raise BoltError or OSError."""
    json_bytes = _read_json_bytes(path)
    if not json_bytes:
        return b""
    start = os.path.getsize(path) - DIGEST_BYTES - _FOOTER.size - _count_zeros(json_bytes) - json_bytes
    if start < 0:
        raise BoltError(f"{path} is corrupt: it is smaller than its v2 store of {json_bytes} bytes")
    with open(path, "rb") as file:
        file.seek(start)
        return file.read(json_bytes)


def _read_json_bytes(path: Path) -> int | None:
    if not has_digest(path) or os.path.getsize(path) < PAGE_BYTES_DEFAULT:
        return None
    with open(path, "rb") as file:
        file.seek(-DIGEST_BYTES - _FOOTER.size, os.SEEK_END)
        mark, json_bytes = _FOOTER.unpack(file.read(_FOOTER.size))
    return int(json_bytes) if mark == _MARK else None


def _count_zeros(json_bytes: int) -> int:
    return -(json_bytes + _FOOTER.size) % PAGE_BYTES_DEFAULT
