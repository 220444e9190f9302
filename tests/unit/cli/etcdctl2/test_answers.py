"""JSON that is none is refused in Go's words."""

import pytest

from etcdkit.cli.etcdctl2.answers import check_message, check_status, read_record, read_strings
from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.transport.http1.request_head import HttpAnswer


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (b"", "unexpected end of JSON input"),
        (b'{"a":', "unexpected end of JSON input"),
        (b"404 page not found\n", "invalid character 'p' after top-level value"),
        (b"Method Not Allowed", "invalid character 'M' looking for beginning of value"),
        (b"[]", "json: the response is no object"),
    ],
)
def test_what_is_no_record(body: bytes, text: str) -> None:
    with pytest.raises(ClientError) as error:
        read_record(HttpAnswer(200, {}, body))
    assert str(error.value) == text


def test_unexpected_answers() -> None:
    refused = HttpAnswer(409, {}, b'{"message":"no"}')
    with pytest.raises(ClientError, match="^unexpected status code 409$"):
        check_status(refused, 200, 201)
    with pytest.raises(ClientError, match="^no$"):
        check_message(refused, 200)
    check_message(refused, 409)


def test_lists_may_be_missing() -> None:
    assert read_strings({"a": ["x"], "b": None}, "a") == ["x"]
    assert read_strings({"b": None}, "b") == read_strings({}, "b") == []
