"""Certificates that the proxy may show, and those that it makes."""

from pathlib import Path

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.grpc.security import SelfSigned, client_credentials, member_credentials
from etcdkit.transport.tls import TlsSettings
from tests.support.certificates import Authority

LOG = silent_logger()


def test_without_flags_there_is_no_tls() -> None:
    assert member_credentials(TlsSettings(), LOG) is None
    assert client_credentials(TlsSettings(), None, LOG) is None


def test_members_would_take_a_common_name_for_the_user_of_all_clients(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")
    for name, is_good in (("root", False), ("", True)):
        pair = authority.issue(f"pair-{name}", common_name=name)
        settings = TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(authority.cert))
        if is_good:
            assert member_credentials(settings, LOG) is not None
        else:
            with pytest.raises(StartError, match=r"cert has non empty Common Name \(root\)"):
                member_credentials(settings, LOG)


def test_missing_files_and_own_certificates(tmp_path: Path) -> None:
    with pytest.raises(StartError, match="open /nope: no such file or directory"):
        member_credentials(TlsSettings(trusted_ca_file="/nope"), LOG)
    own = SelfSigned(folder=tmp_path / "own", host="127.0.0.1", years=1)

    assert client_credentials(TlsSettings(), own, LOG) is not None
    assert sorted(path.name for path in own.folder.iterdir()) == ["cert.pem", "key.pem"]
