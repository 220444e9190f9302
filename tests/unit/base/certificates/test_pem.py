"""PEM as people save it becomes the same strict PEM."""

import os
import re
import ssl
import tempfile
import textwrap
from pathlib import Path

import pytest

from etcdkit.base.certificates.pem import PemFile, normalize_pem, read_blocks, read_pem
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.tls import client_context
from etcdkit.client.options import make_ssl_context
from tests.support.certificates import Authority

DIGITS = "QUJD" * 16
BLOCK = f"-----BEGIN CERTIFICATE-----\n{DIGITS}\nQQ==\n-----END CERTIFICATE-----\n"
STRICT = BLOCK.encode()

SAVED = {
    "empty lines": BLOCK.replace("\n", "\n\n").encode(),
    "crlf": BLOCK.replace("\n", "\r\n").encode(),
    "cr": BLOCK.replace("\n", "\r").encode(),
    "trailing spaces": BLOCK.replace("\n", " \t\n").encode(),
    "indented": textwrap.indent(BLOCK, "    ").encode(),
    "long lines": BLOCK.replace("\nQQ", "QQ").encode(),
    "one line": BLOCK.replace("\n", " ").encode(),
    "no last line end": STRICT.rstrip(),
    "text around": f"subject: Zürich\n{BLOCK}the end".encode("cp1252"),
    "byte order mark": BLOCK.encode("utf-8-sig"),
    "the end of a C string": STRICT + b"\0",
}


@pytest.mark.parametrize("name", SAVED)
def test_forms_of_one_block(name: str, tmp_path: Path) -> None:
    (tmp_path / "ca").write_bytes(SAVED[name])

    assert read_pem(str(tmp_path / "ca")).content == STRICT


@pytest.mark.parametrize("before", [b"", STRICT], ids=["alone", "appended"])
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_a_block_in_a_wide_encoding_is_refused(encoding, before, tmp_path):
    (tmp_path / "ca").write_bytes(before + BLOCK.encode(encoding))

    with pytest.raises(OSError, match="/ca is not in UTF-8; save it as UTF-8"):
        read_pem(str(tmp_path / "ca"))


def test_joined_files_with_byte_order_marks() -> None:
    assert normalize_pem(BLOCK.encode("utf-8-sig") * 2) == STRICT * 2


@pytest.mark.parametrize(
    "damaged", [BLOCK[:50] + "\n", BLOCK.replace("QQ", "Q?"), BLOCK.replace("END CERTIFICATE", "END KEY")]
)
def test_a_damaged_block_is_skipped(damaged: str) -> None:
    assert read_blocks((damaged + BLOCK).encode()) == [None, STRICT]


def test_a_block_that_is_commented_out_does_not_count() -> None:
    assert read_blocks(f"# {BLOCK}".encode()) == []
    assert read_blocks(textwrap.indent(BLOCK, "#").encode()) == []


def test_the_header_of_an_encrypted_key_stays() -> None:
    key = b"-----BEGIN EC PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nQQ==\n-----END EC PRIVATE KEY-----\n"

    assert normalize_pem(key.replace(b"\n", b"\r\n")) == key


def test_a_file_in_memory_or_else_the_original(monkeypatch: pytest.MonkeyPatch) -> None:
    with PemFile("original", STRICT).in_memory() as path:
        assert Path(path).read_bytes() == STRICT
    assert not os.path.exists(path)

    monkeypatch.delattr(os, "memfd_create", raising=False)
    with PemFile("original", STRICT).in_memory() as path:
        assert Path(path).read_bytes() == STRICT

    monkeypatch.setattr(tempfile, "TemporaryFile", lambda dir: open(f"{dir}/missing/file", "wb"))  # noqa: SIM115
    with PemFile("original", STRICT).in_memory() as path:
        assert path == "original"


@pytest.mark.parametrize("program", ["etcdctl", "client"])
def test_clients_read_such_files_and_name_those_they_cannot_use(tmp_path: Path, program: str) -> None:
    def load(ca: Path, cert: Path, key: Path) -> ssl.SSLContext:
        if program == "client":
            return make_ssl_context(str(ca), str(cert), str(key), is_insecure=False)
        return client_context(cert=str(cert), key=str(key), authority=str(ca), verify=True)

    authority = Authority(tmp_path, "ca")
    pair = authority.issue("client")
    for path in tmp_path.iterdir():
        path.write_bytes(path.read_text().replace("\n", "\r\n\r\n").encode("utf-8-sig"))

    assert len(load(authority.cert, pair.cert, pair.key).get_ca_certs()) == 1
    with pytest.raises((Exit, ssl.SSLError), match=re.escape(f"({pair.key}, {pair.cert})")):
        load(authority.cert, pair.key, pair.cert)
    pair.key.write_text(pair.key.read_text("utf-8-sig"), "utf-16")
    with pytest.raises((Exit, OSError), match=re.escape(f"{pair.key} is not in UTF-8; save it as UTF-8")):
        load(authority.cert, pair.cert, pair.key)
