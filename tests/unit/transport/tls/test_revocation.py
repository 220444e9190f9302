"""Lists of revoked certificates: PEM or DER, read anew when they change, and nobody passes one that cannot be read."""

from __future__ import annotations

from pathlib import Path

import pytest

from etcdkit.transport.tls.errors import TlsRefused
from etcdkit.transport.tls.revocation import RevocationList
from tests.certificates import Authority
from tests.unit.transport.tls.secure import kept_log


@pytest.mark.parametrize("der", [False, True], ids=["pem", "der"])
def test_serials_in_the_list_are_refused(tmp_path: Path, der: bool) -> None:
    authority = Authority(tmp_path, "ca")
    good, bad = authority.issue("good"), authority.issue("bad")
    revoked = RevocationList(str(authority.revoke(tmp_path / "crl", [bad], der=der)))

    revoked.check([good.serial])
    with pytest.raises(TlsRefused, match=f"transport: certificate serial {bad.serial:x} revoked"):
        revoked.check([good.serial, bad.serial])


def test_a_changed_list_counts_at_once(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")
    pair = authority.issue("pair")
    path = authority.revoke(tmp_path / "crl", [])
    revoked = RevocationList(str(path))
    revoked.check([pair.serial])

    authority.revoke(path, [pair])
    with pytest.raises(TlsRefused):
        revoked.check([pair.serial])

    authority.revoke(path, [])
    revoked.check([pair.serial])


def test_a_list_that_cannot_be_read_lets_nobody_in(tmp_path: Path) -> None:
    path = tmp_path / "crl"
    revoked = RevocationList(str(path))

    with pytest.raises(TlsRefused, match="no such file"):
        revoked.check([1])
    path.write_text("nonsense")
    with pytest.raises(TlsRefused, match=f"^{path}: not a complete certificate revocation list"):
        revoked.check([1])


def test_a_damaged_list_is_not_skipped_for_the_next_one(tmp_path):
    authority = Authority(tmp_path, "ca")
    bad = authority.issue("bad")
    path = authority.revoke(tmp_path / "crl", [bad])
    path.write_bytes(path.read_bytes()[:100] + b"\n" + authority.revoke(tmp_path / "other", []).read_bytes())

    with pytest.raises(TlsRefused, match="not a complete certificate revocation list"):
        RevocationList(str(path)).check([bad.serial])


def test_lists_after_the_first_are_reported_once(tmp_path):
    authority = Authority(tmp_path, "ca")
    path = authority.revoke(tmp_path / "crl", [])
    one = path.read_bytes()
    path.write_bytes(authority.cert.read_bytes() + one)
    with kept_log() as (log, messages):
        revoked = RevocationList(str(path), log)
        revoked.check([1])
        assert not messages

        path.write_bytes(one + one)
        revoked.check([1])
        revoked.check([1])
    assert messages == ["the CRL file has several lists; only the first one is used"]
