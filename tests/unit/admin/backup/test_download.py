"""A download ends with a complete file, or with an error and no file."""

import asyncio
import hashlib
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from etcdkit.admin import AdminError
from etcdkit.admin.access import DEFAULT_LOG
from etcdkit.admin.backup.download import download
from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.maintenance import AsyncMaintenance
from etcdkit.client.sync.maintenance import SECTOR_BYTES, Maintenance
from etcdkit.pb.rpc_pb2 import SnapshotResponse

PAGES = b"p" * SECTOR_BYTES * 3
DIGEST = hashlib.sha256(PAGES).digest()


def responses(blobs):
    for blob in blobs:
        if isinstance(blob, Exception):
            raise blob
        yield SnapshotResponse(blob=blob)


def rpc_client(stream):
    return SimpleNamespace(maintenance=SimpleNamespace(snapshot=lambda open_seconds: stream))


def by_admin(blobs, path):
    access = SimpleNamespace(new_client=lambda endpoints: nullcontext(rpc_client(responses(blobs))))
    download(access, DEFAULT_LOG, "a:1", str(path))


def by_client(blobs, path):
    Maintenance(SimpleNamespace(rpc=rpc_client(responses(blobs)))).save_snapshot(path)


def by_async_client(blobs, path):
    async def stream():
        for response in responses(blobs):
            yield response

    asyncio.run(AsyncMaintenance(SimpleNamespace(rpc=rpc_client(stream()))).save_snapshot(path))


pytestmark = pytest.mark.parametrize("save", [by_admin, by_client, by_async_client])


@pytest.mark.parametrize("blobs", [[PAGES, DIGEST], [PAGES[:5], PAGES[5:] + DIGEST[:7], DIGEST[7:]]])
def test_only_the_owner_may_read_the_file(save, blobs, tmp_path) -> None:
    save(blobs, tmp_path / "db")

    assert (tmp_path / "db").read_bytes() == PAGES + DIGEST
    assert (tmp_path / "db").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("blobs", "text"),
    [
        ([PAGES], r"sha256 checksum not found \[bytes: 1536\]"),
        ([], "sha256 checksum not found"),
        ([PAGES[SECTOR_BYTES:], DIGEST], f"expected sha256 {DIGEST.hex()}"),
        ([PAGES, EtcdError("gone")], "gone"),
    ],
)
def test_an_incomplete_download_leaves_no_file(save, blobs, text, tmp_path) -> None:
    with pytest.raises(AdminError if save is by_admin else EtcdError, match=text):
        save(blobs, tmp_path / "db")
    assert list(tmp_path.iterdir()) == []
