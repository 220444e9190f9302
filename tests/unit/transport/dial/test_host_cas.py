"""Without a CA file, the host's CAs are trusted, whichever list the build of Python has."""

import ssl
from types import SimpleNamespace

import pytest

from etcdkit.transport.dial import host_cas
from etcdkit.transport.dial.context import make_context
from tests.support.certificates import Authority


@pytest.fixture
def bundle(tmp_path, monkeypatch):
    bundle = tmp_path / "bundle.crt"
    monkeypatch.setattr(host_cas, "BUNDLES", (str(tmp_path / "missing.crt"), str(bundle)))
    monkeypatch.setattr(host_cas, "FOLDERS", (str(tmp_path / "missing"), str(tmp_path / "certs")))
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)
    return bundle


def make_ca(folder):
    folder.mkdir()
    return Authority(folder, folder.name).cert


def list_trusted():
    return [ssl.DER_cert_to_PEM_cert(each) for each in make_context(None).get_ca_certs(binary_form=True)]


def test_only_the_bundle_of_the_host_counts(bundle, tmp_path):
    bundle.write_text(make_ca(tmp_path / "company").read_text())

    assert list_trusted() == [bundle.read_text()]


def test_the_variable_replaces_the_bundle(bundle, tmp_path, monkeypatch):
    bundle.write_text(make_ca(tmp_path / "company").read_text())
    other = make_ca(tmp_path / "other")
    monkeypatch.setenv("SSL_CERT_FILE", str(other))

    assert list_trusted() == [other.read_text()]


def test_each_file_of_the_folder_counts_whatever_its_name(bundle, tmp_path):
    """Also on a host without a bundle. Kubernetes mounts a file as a link."""
    company, folder = make_ca(tmp_path / "company"), tmp_path / "certs"
    (folder / "java").mkdir(parents=True)
    (folder / "README").write_text("no certificate")
    (folder / "gone.pem").symlink_to("removed")
    (folder / "loop.pem").symlink_to("loop.pem")
    (folder / "company.crt").symlink_to(company)

    assert list_trusted() == [company.read_text()]


def test_the_variable_replaces_the_folders(bundle, tmp_path, monkeypatch):
    make_ca(tmp_path / "certs")
    first, second = make_ca(tmp_path / "first"), make_ca(tmp_path / "second")
    monkeypatch.setenv("SSL_CERT_DIR", f"{first.parent}:{second.parent}")

    assert sorted(list_trusted()) == sorted([first.read_text(), second.read_text()])


@pytest.mark.parametrize("damage", ["not base64!", "AAAA", "Für: etcd\n\nAAAA"])
def test_a_damaged_certificate_hides_no_other_one(bundle, tmp_path, damage):
    company = make_ca(tmp_path / "company").read_text()
    bundle.write_text(f"-----BEGIN CERTIFICATE-----\n{damage}\n-----END CERTIFICATE-----\n{company}")

    assert list_trusted() == [company]


@pytest.mark.parametrize("reverse", [False, True])
def test_the_bundle_is_loaded_first_and_in_its_order(bundle, tmp_path, reverse):
    """Of CAs with one name and no key ids, OpenSSL tries only the first."""
    first, second, left_over = sorted((make_ca(tmp_path / name).read_text() for name in "abc"), reverse=reverse)
    bundle.write_text(first + second)
    (tmp_path / "certs").mkdir()
    (tmp_path / "certs/ca.crt.old").write_text(left_over)
    loaded = []

    host_cas.load_host_cas(SimpleNamespace(load_verify_locations=lambda cadata: loaded.append(cadata)))

    assert loaded == [first, second, left_over]


def test_a_later_context_sees_a_changed_bundle(bundle, tmp_path):
    for name in ("old", "new"):
        bundle.write_text(make_ca(tmp_path / name).read_text())
        assert list_trusted() == [bundle.read_text()]


def test_an_empty_bundle_adds_no_ca(bundle):
    bundle.touch()

    assert list_trusted() == []


def test_a_host_without_such_files_gets_the_list_of_python(bundle):
    assert len(list_trusted()) == len(ssl.create_default_context().get_ca_certs())
