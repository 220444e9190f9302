"""Lists of revoked certificates: PEM or DER, read anew when they change, and nobody passes one that cannot be read."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest
import uvloop

from etcdkit.base.certificates.x509 import read_certificates, read_der
from etcdkit.transport.tls import TlsSettings
from etcdkit.transport.tls.errors import TlsRefused
from etcdkit.transport.tls.open_connections import REVIEW_SECONDS
from etcdkit.transport.tls.revocation import RevocationList, identify
from tests.support.certificates import Authority
from tests.support.patience import until
from tests.support.transport.secure import Silent, secure


def check(revoked, *pairs):
    revoked.refresh()
    revoked.check_client(identify([read_certificates(pair.cert.read_bytes())[0] for pair in pairs]))


@pytest.mark.parametrize("der", [False, True], ids=["pem", "der"])
def test_serials_in_the_list_are_refused(tmp_path: Path, der: bool) -> None:
    authority = Authority(tmp_path, "ca")
    good, bad = authority.issue("good"), authority.issue("bad")
    revoked = RevocationList(str(authority.revoke(tmp_path / "crl", [bad], der=der)))

    check(revoked, good)
    with pytest.raises(TlsRefused, match=f"transport: certificate serial {bad.serial:x} revoked"):
        check(revoked, good, bad)


def test_a_changed_list_counts_at_once(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")
    pair = authority.issue("pair")
    path = authority.revoke(tmp_path / "crl", [])
    revoked = RevocationList(str(path))
    check(revoked, pair)

    authority.revoke(path, [pair])
    with pytest.raises(TlsRefused):
        check(revoked, pair)

    authority.revoke(path, [])
    check(revoked, pair)


def test_a_list_that_cannot_be_read_lets_nobody_in(tmp_path: Path) -> None:
    path = tmp_path / "crl"
    revoked = RevocationList(str(path))

    with pytest.raises(TlsRefused, match="no such file"):
        check(revoked)
    path.write_text("nonsense")
    with pytest.raises(TlsRefused, match=f"^{path}: not a complete certificate revocation list"):
        check(revoked)


def test_a_damaged_list_is_not_skipped_for_the_next_one(tmp_path):
    authority = Authority(tmp_path, "ca")
    bad = authority.issue("bad")
    path = authority.revoke(tmp_path / "crl", [bad])
    path.write_bytes(path.read_bytes()[:100] + b"\n" + authority.revoke(tmp_path / "other", []).read_bytes())

    with pytest.raises(TlsRefused, match="not a complete certificate revocation list"):
        check(RevocationList(str(path)), bad)


def test_every_list_counts_for_the_certificates_of_its_own_issuer(tmp_path):
    first, second, third = (Authority(tmp_path, name) for name in ("first", "second", "third"))
    good, bad, foreign = first.issue("good"), second.issue("bad"), third.issue("foreign")
    lists = [
        first.revoke(tmp_path / "1", []),
        second.revoke(tmp_path / "2", [good, bad, foreign]),
        second.revoke(tmp_path / "3", []),
    ]
    path = tmp_path / "crl"
    path.write_bytes(first.cert.read_bytes() + b"".join(each.read_bytes() for each in lists))
    revoked = RevocationList(str(path))

    check(revoked, good)
    for pair in (bad, foreign):
        with pytest.raises(TlsRefused, match="revoked"):
            check(revoked, pair)
    with pytest.raises(TlsRefused, match="revoked"):
        revoked.check_server(read_certificates(bad.cert.read_bytes()))


@pytest.mark.parametrize(
    "spelling",
    [b"\x14\x07M\xfcnchen", b"\x13\x07A & B *", b"\x13\x07Mxnchen"],
    ids=["Latin-1 as TeletexString", "odd PrintableString", "other string type"],
)
def test_a_list_counts_whatever_string_type_its_issuer_has(tmp_path, spelling):
    """No signature is checked, so the name can be replaced in the files."""
    authority, written = Authority(tmp_path, "Mxnchen"), b"\x0c\x07Mxnchen"
    good, bad = (read_certificates(authority.issue(name).cert.read_bytes())[0] for name in ("good", "bad"))
    path = authority.revoke(tmp_path / "crl", [bad], der=True)
    assert written in path.read_bytes()
    path.write_bytes(path.read_bytes().replace(written, spelling))
    if b"Mxnchen" not in spelling:
        good, bad = (read_der(each.der.replace(written, spelling)) for each in (good, bad))
    revoked = RevocationList(str(path))
    revoked.refresh()

    for check_one in (revoked.check_server, lambda chain: revoked.check_client(identify(chain))):
        check_one([good])
        with pytest.raises(TlsRefused, match="revoked"):
            check_one([bad])


def test_a_certificate_or_a_cut_list_is_no_list(tmp_path):
    authority, path = Authority(tmp_path, "ca"), tmp_path / "crl"
    whole = authority.revoke(path, [authority.issue("bad")], der=True).read_bytes()
    for content in (read_certificates(authority.cert.read_bytes())[0].der, *(whole[:end] for end in range(len(whole)))):
        path.write_bytes(content)
        with pytest.raises(TlsRefused, match="not a complete certificate revocation list"):
            RevocationList(str(path)).refresh()


@pytest.mark.slow(order=5)
def test_open_connections_end_only_if_their_certificate_is_revoked(tmp_path):
    authority = Authority(tmp_path, "ca")
    pairs = {name: authority.issue(name) for name in ("server", "client", "other")}
    server, client = (
        TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(authority.cert))
        for pair in (pairs["server"], pairs["client"])
    )

    async def is_ended(holder, change):
        """Change the list of the server, or of the client, while a connection is open."""
        crl = authority.revoke(tmp_path / f"{holder}-{change}", [])
        sides = {"server": server, "client": client}
        sides[holder] = replace(sides[holder], crl_file=str(crl))
        async with secure(sides["server"], client=sides["client"]) as made:
            app = await made.client.connect("127.0.0.1", made.port, Silent)
            app.transport.write(b"1")
            await app.wait_received(1)
            if change in pairs:
                authority.revoke(crl, [pairs[change]])
            elif change == "missing":
                crl.unlink()
            else:
                crl.write_text("half written")
            await asyncio.sleep(REVIEW_SECONDS + 0.1)  # the loop runs the review's timer before this one
            app.transport.write(b"2")
            await until(lambda: app.lost.is_set() or len(app.received) == 2)
            app.transport.abort()
            return len(app.received) == 1

    async def scenario():
        cases = [(holder, change) for holder in ("server", "client") for change in (*pairs, "missing", "damaged")]
        ended = await asyncio.gather(*(is_ended(*case) for case in cases))
        return [case for case, has_ended in zip(cases, ended, strict=True) if has_ended]

    assert uvloop.run(scenario()) == [("server", "client"), ("client", "server")]
