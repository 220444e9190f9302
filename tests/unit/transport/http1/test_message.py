"""Answers from bytes: where they end, what they may cost, and whether their connection may be used again."""

from itertools import count

import pytest

from etcdkit.transport.http1.message import HEAD_BYTES_MAX, AnswerParser, HttpAnswer, HttpFailed
from etcdkit.transport.http1.request_head import format_head

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
CHUNKED = b"HTTP/1.1 200 OK\r\nX: a\r\nX: b\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\nT: x\r\n\r\n"


@pytest.mark.parametrize("answer", [OK, CHUNKED, b"HTTP/1.1 100 Continue\r\nT: x\r\n\r\n" + OK])
def test_an_answer_may_come_in_any_pieces(answer: bytes) -> None:
    for size in (1, 7, len(answer)):
        parser, body = AnswerParser(), b""
        for at in range(0, len(answer), size):
            assert not parser.is_complete
            body += parser.feed(answer[at : at + size])
        assert (parser.is_complete, parser.keeps_alive, parser.status, body) == (True, True, 200, b"ok")
        assert "t" not in parser.headers


def test_equal_fields_are_kept() -> None:
    parser = AnswerParser()
    parser.feed(CHUNKED)
    assert parser.fields[:2] == [(b"x", b"a"), (b"x", b"b")]
    assert parser.headers["x"] == "b"


@pytest.mark.parametrize(
    "more", [b"HTTP/1.1 500 No\r\nContent-Length: 2\r\n\r\nno", b"\x00garbage", b"HTTP/1.1 5"], ids=repr
)
def test_what_nobody_asked_for_changes_nothing_and_ends_the_connection(more: bytes) -> None:
    parser = AnswerParser()
    assert parser.feed(OK + more) == b"ok"
    assert (parser.status, parser.is_complete, parser.keeps_alive) == (200, True, False)


def test_the_answer_to_head_has_no_body() -> None:
    parser = AnswerParser(has_body=False)
    assert parser.feed(OK.removesuffix(b"ok")) == b""
    assert (parser.is_complete, parser.keeps_alive) == (True, True)
    assert parser.feed(b"ok") == b""
    assert not parser.keeps_alive


def test_a_protocol_that_nobody_asked_for_is_refused() -> None:
    with pytest.raises(HttpFailed, match="malformed"):
        AnswerParser().feed(b"HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n")


@pytest.mark.parametrize(
    ("start", "more"),
    [
        (b"HTTP/1.1 200 OK\r\nX: ", b"x" * 1000),
        (b"", b"HTTP/1.1 100 Continue\r\n\r\n" * 40),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;", b"x" * 1000),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nT: ", b"x" * 1000),
    ],
    ids=["head", "100 Continue", "chunk extension", "trailer"],
)
def test_what_never_ends_is_given_up(start: bytes, more: bytes) -> None:
    parser = AnswerParser()
    if start:
        parser.feed(start)
    with pytest.raises(HttpFailed):
        for number in count(1):
            assert number * len(more) <= HEAD_BYTES_MAX + len(more)
            parser.feed(more)


def test_a_long_body_in_small_chunks_is_taken() -> None:
    parser = AnswerParser()
    parser.feed(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
    for _ in range(100):
        assert parser.feed(b"1\r\na\r\n" * 1000) == b"a" * 1000


def test_a_body_is_as_long_as_allowed() -> None:
    assert AnswerParser(body_bytes_max=2).feed(OK) == b"ok"
    with pytest.raises(HttpFailed, match="longer than 1 bytes"):
        AnswerParser(body_bytes_max=1).feed(OK)


def test_heads() -> None:
    assert (
        format_head("GET", "/a?b", {"Host": "é", "X": "\udcff"}.items())
        == b"GET /a?b HTTP/1.1\r\nHost: \xc3\xa9\r\nX: \xff\r\n\r\n"
    )
    with pytest.raises(ValueError, match="control character"):
        format_head("GET", "/", {"A": "b\r\nC: d"}.items())


def test_the_text_of_an_answer() -> None:
    assert HttpAnswer(200, body=b" no\xff\n").text == "no�"
