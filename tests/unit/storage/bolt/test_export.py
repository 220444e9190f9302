"""The export to a stream: a client that does not read keeps no read transaction open."""

from __future__ import annotations

import hashlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.bolt import export
from etcdkit.storage.schema.buckets import KEY
from tests.exports import export_to_file
from tests.patience import PATIENCE_SECONDS


def test_a_stalled_client_gets_the_rest_from_a_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    backend = Backend.open(tmp_path)
    backend.put(KEY, b"large", os.urandom(2 << 20))
    backend.end_entry(1, 1)
    content = export_to_file(backend, tmp_path / "db").read_bytes()
    backend.close()
    closed = threading.Event()
    monkeypatch.setattr(BackendReader, "close", lambda reader: (reader.txn.abort(), closed.set()))  # type: ignore[func-returns-value]
    monkeypatch.setattr(export, "STREAM_SECONDS_MAX", 0.05)

    near, far = os.pipe()
    with ThreadPoolExecutor() as pool, open(near, "rb") as stream:
        exported = pool.submit(export.run, backend.version.path, 1, far)
        assert closed.wait(PATIENCE_SECONDS)
        assert stream.read(len(content) + 32) == content + hashlib.sha256(content).digest()
        exported.result()
    os.close(far)
