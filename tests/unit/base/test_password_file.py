"""A password file means the same password, however it was saved."""

import pytest

from etcdkit.base.password_file import read_password

PASSWORD = " a:é "


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("end", ["", "\n", "\r\n", "\r", "\r\nmore\r\n"])
def test_the_first_line_is_read_without_what_editors_add(tmp_path, encoding, end):
    (tmp_path / "password").write_bytes((PASSWORD + end).encode(encoding))

    assert read_password(str(tmp_path / "password")) == PASSWORD.encode()


@pytest.mark.parametrize("password", [b"\xe9t\xe9", b"\xff\xfeab", b"a\rb", b"a\0b", b"a\0b\0c", b""])
def test_other_bytes_are_not_changed(tmp_path, password):
    (tmp_path / "password").write_bytes(password)

    assert read_password(str(tmp_path / "password")) == password
