"""A password file gives its first line as bytes, or is refused."""

import pytest

from etcdkit.base.password_file import read_password

PASSWORD = " a:é "


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("end", ["", "\n", "\r\n", "\r", "\r\nmore\r\n"])
def test_the_first_line_is_read_without_what_editors_add(tmp_path, encoding, end):
    (tmp_path / "password").write_bytes((PASSWORD + end).encode(encoding))

    assert read_password(str(tmp_path / "password")) == PASSWORD.encode()


@pytest.mark.parametrize("password", [b"\xe9t\xe9", b"a\rb", b""])
def test_other_bytes_are_not_changed(tmp_path, password):
    (tmp_path / "password").write_bytes(password)

    assert read_password(str(tmp_path / "password")) == password


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("text", ["secret", "слон\n", "\ufeffслон"])
def test_a_wide_encoding_is_refused(tmp_path, encoding, text):
    (tmp_path / "password").write_bytes(text.encode(encoding))

    with pytest.raises(OSError, match="/password is not in UTF-8; save it as UTF-8"):
        read_password(str(tmp_path / "password"))
