import random
import re
from urllib.parse import unquote_to_bytes

import pytest

from etcdkit.api.v2.form import FORM_TYPE, FormError, parse_form


def test_the_body_comes_before_the_query_and_the_first_counts() -> None:
    form = parse_form("PUT", b"a=3&b=4", FORM_TYPE, b"a=1&a=2&%C3%A9+x=%26")

    assert form == {"a": "1", "b": "4", "é x": "&"}


def test_only_some_methods_have_a_body_that_counts() -> None:
    assert parse_form("DELETE", b"a=1", FORM_TYPE, b"a=2&b=3") == {"a": "1"}
    assert parse_form("PUT", b"a=1", "application/json", b"a=2&b=3") == {"a": "1"}


def test_bytes_that_are_no_text_survive() -> None:
    assert parse_form("GET", b"a=%FF", "", b"")["a"].encode("utf-8", "surrogateescape") == b"\xff"


@pytest.mark.parametrize(
    ("query", "content_type", "text"),
    [
        (b"a=1;b=2", FORM_TYPE, "invalid semicolon separator in query"),
        (b"a=%zz", FORM_TYPE, 'invalid URL escape "%zz"'),
        (b"a=%f", FORM_TYPE, 'invalid URL escape "%f"'),
        (b"a=%zz", "text; a", "mime: invalid media parameter"),
        (b"", "text/", "mime: expected token after slash"),
        (b"", "a b/c", "mime: expected slash after first token"),
        (b"", "text/plain; charset", "mime: invalid media parameter"),
    ],
)
def test_what_cannot_be_read_is_refused_in_go_s_words(query: bytes, content_type: str, text: str) -> None:
    with pytest.raises(FormError) as found:
        parse_form("PUT", query, content_type, b"")

    assert str(found.value) == text


def test_parameters_are_counted_first_as_in_go():
    assert parse_form("PUT", b"", FORM_TYPE, b"a&" * 9999) == {"a": ""}
    with pytest.raises(FormError, match="number of URL query parameters exceeded limit"):
        parse_form("PUT", b"", FORM_TYPE, b"%zz&" * 10_000)


def test_backslashes_and_raw_bytes_beside_escapes_stay_as_they_are():
    assert parse_form("GET", "a=\\n\\%41%5Cx41%2541é\\".encode(), "", b"") == {"a": "\\n\\A\\x41%41é\\"}


def test_random_values_are_decoded_as_by_urllib_unless_an_escape_is_invalid():
    rng = random.Random(1)
    pieces = [b"%", b"=", b"+", b"\r", b"\n", b" ", b"_", b"3", b"d", b"g", b"%3D", b"%0a", b"%25", b"%ff", b"\xc3"]
    for _ in range(3000):
        value = b"".join(rng.choices(pieces, k=rng.randrange(6)))
        if re.search(rb"%(?![0-9a-fA-F]{2})", value):
            with pytest.raises(FormError, match="invalid URL escape"):
                parse_form("PUT", b"", FORM_TYPE, b"a=" + value)
        else:
            expected = unquote_to_bytes(value.replace(b"+", b" ")).decode("utf-8", "surrogateescape")
            assert parse_form("PUT", b"", FORM_TYPE, b"a=" + value) == {"a": expected}
