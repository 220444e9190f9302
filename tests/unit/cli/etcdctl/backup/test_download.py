"""A download ends with a complete file, or with an error and no file."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.backup.download import DIGEST_BYTES, SECTOR_BYTES, download
from etcdkit.pb.rpc_pb2 import SnapshotResponse

PAGES = b"p" * SECTOR_BYTES * 3


def session_with(blobs: Iterator[bytes]) -> Any:
    """A session whose client downloads these blobs."""
    stream = (SnapshotResponse(blob=blob) for blob in blobs)
    client = SimpleNamespace(maintenance=SimpleNamespace(snapshot=lambda open_seconds: stream), close=lambda: None)
    return SimpleNamespace(new_client=lambda endpoints: client, print_error=lambda text: None)


def test_only_the_owner_may_read_the_file(tmp_path: Path) -> None:
    digest = b"d" * DIGEST_BYTES
    download(session_with(iter([PAGES, digest])), "a:1", str(tmp_path / "db"))

    assert (tmp_path / "db").read_bytes() == PAGES + digest
    assert (tmp_path / "db").stat().st_mode & 0o777 == 0o600


def test_a_file_without_its_hash_is_refused(tmp_path: Path) -> None:
    with pytest.raises(Exit, match=r"sha256 checksum not found \[bytes: 1536\]"):
        download(session_with(iter([PAGES])), "a:1", str(tmp_path / "db"))


def test_a_stream_that_breaks_leaves_no_file(tmp_path: Path) -> None:
    def breaking() -> Iterator[bytes]:
        yield PAGES
        raise EtcdError("gone")

    with pytest.raises(Exit, match="gone"):
        download(session_with(breaking()), "a:1", str(tmp_path / "db"))
    assert list(tmp_path.iterdir()) == []
