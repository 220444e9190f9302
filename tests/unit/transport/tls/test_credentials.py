"""Contexts of the moment: the same while the files stay, another when they change."""

import logging
import resource
import ssl
import time
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from etcdkit.transport.tls import Credentials, TlsFilesError, TlsSettings
from tests.support.certificates import Authority
from tests.support.transport.secure import kept_log

LOG = logging.getLogger("test")


@pytest.fixture
def settings(tmp_path: Path) -> TlsSettings:
    pair = Authority(tmp_path, "ca").issue("server")
    return TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(tmp_path / "ca.crt"))


def refusal(settings: TlsSettings) -> str:
    with pytest.raises(TlsFilesError) as refused:
        Credentials(settings, LOG).check()
    return str(refused.value)


def test_a_context_lives_as_long_as_its_files(settings: TlsSettings, tmp_path: Path) -> None:
    credentials = Credentials(settings, LOG)
    credentials.check()
    first = credentials.server_context()
    assert credentials.server_context() is first

    Authority(tmp_path, "other").issue("server")

    assert credentials.server_context() is not first


def test_bad_files_leave_the_old_context(settings: TlsSettings) -> None:
    with kept_log() as (log, messages):
        credentials = Credentials(settings, log)
        first = credentials.server_context()

        Path(settings.key_file).write_text("half written")

        assert credentials.server_context() is first
        assert credentials.server_context() is first
    assert messages == ["failed to create cert"]


def test_a_renewal_is_not_lost_while_no_file_can_be_opened(settings, tmp_path):
    credentials = Credentials(settings, LOG)
    first = credentials.server_context()
    Authority(tmp_path, "other").issue("server")

    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        meanwhile = credentials.server_context()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)

    assert meanwhile is first
    assert credentials.server_context() is not first


def test_an_emptied_or_removed_ca_file_leaves_the_old_context(settings: TlsSettings) -> None:
    with kept_log() as (log, messages):
        credentials = Credentials(settings, log)
        first = credentials.server_context()

        Path(settings.trusted_ca_file).write_text("")
        assert credentials.server_context() is first
        Path(settings.trusted_ca_file).unlink()
        assert credentials.server_context() is first
    assert messages == ["failed to create cert"] * 2


def test_a_missing_crl_is_logged_at_the_start(settings: TlsSettings, tmp_path: Path) -> None:
    with kept_log() as (log, messages):
        Credentials(replace(settings, crl_file=str(tmp_path / "nope")), log).check()
    assert messages == ["every certificate is refused until the CRL file can be read"]


def test_refusals_in_gos_words(settings: TlsSettings, tmp_path: Path) -> None:
    junk = tmp_path / "junk"
    junk.write_text("junk")
    other = Authority(tmp_path, "other").issue("other")
    missing = str(tmp_path / "nope")

    assert refusal(replace(settings, key_file="")).startswith("KeyFile and CertFile must both be present[key: , cert: ")
    assert refusal(replace(settings, cert_file=missing)) == f"open {missing}: no such file or directory"
    assert refusal(replace(settings, trusted_ca_file=missing)) == f"open {missing}: no such file or directory"
    assert (
        refusal(replace(settings, cert_file=str(junk)))
        == f"tls: failed to find any PEM data in certificate input ({junk})"
    )
    assert refusal(replace(settings, key_file=str(junk))) == f"tls: failed to find any PEM data in key input ({junk})"
    assert (
        refusal(replace(settings, key_file=str(other.key)))
        == f"tls: private key does not match public key ({settings.cert_file}, {other.key})"
    )
    assert refusal(replace(settings, client_cert_file="c")) == (
        "ClientKeyFile and ClientCertFile must both be present or both absent: key: , cert: c]"
    )
    assert refusal(replace(settings, allowed_cn="a,c", allowed_hostname="b")) == (
        'AllowedCNs and AllowedHostnames are mutually exclusive (cns=["a" "c"], hostnames=["b"])'
    )


def test_errors_name_the_file_and_the_cause(settings: TlsSettings, tmp_path: Path) -> None:
    cert, key, bad = settings.cert_file, settings.key_file, tmp_path / "bad"

    assert refusal(replace(settings, cert_file=key)) == f"tls: found PEM data, but no certificate ({key})"
    assert refusal(replace(settings, key_file=cert)) == f"tls: found PEM data, but no private key ({cert})"
    bad.write_text(Path(cert).read_text()[:200])
    for flag in ("cert_file", "key_file", "trusted_ca_file"):
        text = refusal(replace(settings, **{flag: str(bad)}))
        assert text == f"tls: the PEM data is incomplete or not valid base64 ({bad})"
    bad.write_text("-----BEGIN CERTIFICATE-----\nQUJD\n-----END CERTIFICATE-----\n")
    assert refusal(replace(settings, cert_file=str(bad))) == f"tls: malformed certificate or key ({bad}, {key})"
    assert refusal(replace(settings, trusted_ca_file=str(bad))).startswith(f"{bad}: ")
    secret = serialization.load_pem_private_key(Path(key).read_bytes(), None)
    for form in (serialization.PrivateFormat.PKCS8, serialization.PrivateFormat.TraditionalOpenSSL):
        encryption = serialization.BestAvailableEncryption(b"x")
        bad.write_bytes(secret.private_bytes(serialization.Encoding.PEM, form, encryption))
        text = refusal(replace(settings, key_file=str(bad)))
        assert text == f"tls: failed to parse private key: it is encrypted ({bad})"


def test_a_damaged_authority_is_skipped_with_a_warning(settings: TlsSettings) -> None:
    path = Path(settings.trusted_ca_file)
    path.write_text(path.read_text()[:200] + "\n" + path.read_text())

    with kept_log() as (log, messages):
        assert len(Credentials(settings, log).server_context().get_ca_certs()) == 1
    assert messages == ["skipped a PEM block that is incomplete or not valid base64"]


@pytest.mark.parametrize("name", ["cert_file", "key_file", "trusted_ca_file"])
def test_a_truncated_block_of_an_unusable_file_is_logged_once_for_each_change(settings, tmp_path, name):
    path = Path(getattr(settings, name))
    good = path.read_text()
    with kept_log() as (log, messages):
        credentials = Credentials(settings, log)
        first = credentials.server_context()
        for length in (100, 120):
            path.write_text("-----BEGIN EC PARAMETERS-----\nQUJD\n-----END EC PARAMETERS-----\n" + good[:length])
            assert all(credentials.server_context() is first for _ in range(3))

        Authority(tmp_path, "ca").issue("server")

        assert credentials.server_context() is not first
    assert messages == ["skipped a PEM block that is incomplete or not valid base64", "failed to create cert"] * 2


def test_an_authority_file_without_any_trusts_nobody(settings: TlsSettings, tmp_path: Path) -> None:
    junk = tmp_path / "junk"
    junk.write_text("junk")
    credentials = Credentials(replace(settings, trusted_ca_file=str(junk)), LOG)

    credentials.check()

    assert credentials.server_context().verify_mode == ssl.CERT_REQUIRED
    assert credentials.server_context().get_ca_certs() == []


def test_versions_and_suites(settings: TlsSettings) -> None:
    context = Credentials(settings, LOG).server_context()
    assert context.minimum_version == ssl.TLSVersion.TLSv1_2

    old = Credentials(replace(settings, max_version="TLS1.2"), LOG).server_context()
    assert old.maximum_version == ssl.TLSVersion.TLSv1_2

    newer = Credentials(replace(settings, cipher_suites=("TLS_AES_128_GCM_SHA256",)), LOG).server_context()
    assert newer.minimum_version == ssl.TLSVersion.TLSv1_3


def test_what_we_made_ourselves_is_not_verified(settings: TlsSettings) -> None:
    assert Credentials(settings, LOG).client_context().verify_mode == ssl.CERT_REQUIRED
    own = Credentials(replace(settings, is_self_signed=True), LOG).client_context()
    assert own.verify_mode == ssl.CERT_NONE


@pytest.mark.parametrize(
    ("signer", "bundle", "days"),
    [
        ("new", ["old", "new", "later"], 20),
        ("new", ["renewed", "new"], 20),
        ("old", ["old", "new"], -0.5),
        ("later", ["old", "below-old", "later"], -0.5),
        ("new", ["old"], -0.5),
    ],
)
def test_an_expired_ca_counts_only_if_it_is_needed(tmp_path: Path, signer: str, bundle: list[str], days: float) -> None:
    (tmp_path / "before").mkdir()
    ends = {"old": -0.5, "new": 20, "later": 90}
    made = {name: Authority(tmp_path, name, days=end, is_bare=True) for name, end in ends.items()}
    made["renewed"] = Authority(tmp_path / "before", "new", days=-0.5, is_bare=True)
    made["below-old"] = Authority(tmp_path, "below-old", parent=made["old"], is_bare=True)
    pair, path = made[signer].issue("server"), tmp_path / "bundle.pem"
    path.write_bytes(b"".join(made[name].cert.read_bytes() for name in bundle))
    settings = TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(path))

    expiry = Credentials(settings, LOG).find_expiries()[str(path)]

    assert (expiry - time.time()) / 86400 == pytest.approx(days, abs=0.1)


@pytest.mark.parametrize(("signer", "days"), [("old", -0.5), ("new", 20)])
def test_two_cas_of_one_name_are_told_apart_by_their_keys(tmp_path: Path, signer: str, days: float) -> None:
    made = {}
    for name, end in (("old", -0.5), ("new", 20)):
        (tmp_path / name).mkdir()
        made[name] = Authority(tmp_path / name, "ca", days=end)
    pair, path = made[signer].issue("server"), tmp_path / "bundle.pem"
    path.write_bytes(b"".join(each.cert.read_bytes() for each in made.values()))
    settings = TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(path))

    expiry = Credentials(settings, LOG).find_expiries()[str(path)]

    assert (expiry - time.time()) / 86400 == pytest.approx(days, abs=0.1)
