import pytest

from etcdkit.transport.http1.request_line import is_escaped_well, mend_first_line


@pytest.mark.parametrize(
    ("piece", "mended"),
    [
        ("GET /é?a=ü HTTP/1.1\r\nhost: é#\r\n", "GET /%C3%A9?a=%C3%BC HTTP/1.1\r\nhost: é#\r\n"),
        ("GET /a#b HTTP/1.1\nhost: x\n", "GET /a%23b HTTP/1.1\r\nhost: x\n"),
        ("GET /%C3%A9 HTTP/1.1\r\n", "GET /%C3%A9 HTTP/1.1\r\n"),
        ("GET /é", "GET /%C3%A9"),
        ("\r\n", "\r\n"),
        ("\nhost: é", "\nhost: é"),
    ],
)
def test_the_first_line_alone_is_mended(piece: str, mended: str) -> None:
    assert mend_first_line(piece.encode()) == mended.encode()


def test_an_escape_has_two_digits_in_a_path() -> None:
    assert is_escaped_well(b"/a%2fb%2F") and is_escaped_well(b"/a?b=%")
    assert not any(map(is_escaped_well, (b"/a%", b"/a%2", b"/%zz?a")))
