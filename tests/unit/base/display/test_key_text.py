"""Keys and names as text that cannot steer a terminal."""

import pytest

from etcdkit.base.display.key_text import key_text, safe_text


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("m\\1 ä", "m\\1 ä"),
        ("\x1b[2J\r\n", r"\x1b[2J\x0d\x0a"),
        ("\x9b\u202e", r"\xc2\x9b\xe2\x80\xae"),
        ("\udcff\ud800", r"\xff\xed\xa0\x80"),
    ],
)
def test_only_what_is_not_printable_is_escaped(text, shown):
    assert safe_text(text) == shown


def test_keys_that_differ_look_different():
    assert [key_text(key) for key in (b"\xff", rb"\xff", b"\n")] == [r"\xff", r"\\xff", r"\x0a"]
