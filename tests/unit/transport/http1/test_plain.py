"""Which requests are plain, and how answers to them are framed."""

import pytest

from etcdkit.transport.http1.plain import PlainReader, PlainReply, date_line

GET = b"GET /v2/keys/a?wait=true HTTP/1.1\r\nHost: x:1\r\nAccept: */*\r\n\r\n"
PUT = b"PUT /v2/keys/a HTTP/1.1\r\nHost: x\r\nContent-Length: 7\r\n\r\nvalue=1"

NOT_PLAIN = {
    "not whole": GET[:-1],
    "a body that is not whole": PUT[:-1],
    "two requests": GET + GET,
    "a body and another request": PUT + GET,
    "an escape in the path": GET.replace(b"/a?", b"/%61?"),
    "a path that is redirected": GET.replace(b"/a?", b"//a?"),
    "a path that climbs": GET.replace(b"/a?", b"/../a?"),
    "another method": GET.replace(b"GET", b"HEAD"),
    "an older version": GET.replace(b"/1.1", b"/1.0"),
    "lines that end in LF": GET.replace(b"\r\n", b"\n"),
    "no host": GET.replace(b"Host", b"Most"),
    "a body in chunks": GET.replace(b"Accept: */*", b"Transfer-Encoding: chunked"),
    "an offer to upgrade": GET.replace(b"Accept: */*", b"Upgrade: h2c"),
    "a client that waits for 100": PUT.replace(b"Host: x", b"Host: x\r\nExpect: 100-continue"),
    "a connection that ends": GET.replace(b"Accept: */*", b"Connection: close"),
    "two lengths": PUT.replace(b"Host: x", b"Host: x\r\nContent-Length: 7"),
    "a length that is no number": PUT.replace(b": 7", b": +7"),
    "a blank before the colon": GET.replace(b"Accept:", b"Accept :"),
    "a folded field": GET.replace(b"Accept: ", b"Accept:\r\n "),
    "bytes outside ASCII": GET.replace(b"*/*", b"\xc3\xa9"),
    "a long head, which httptools reads faster": GET.replace(b"x:1", b"x:1\r\nCookie: " + b"a" * 2048),
    "no header": b"GET /v2/keys/a HTTP/1.1\r\n\r\n",
}


def test_what_stands_in_a_request() -> None:
    reader = PlainReader()

    for _ in range(2):  # the second time from memory
        get, put = reader.read(GET), reader.read(PUT)

        assert get is not None and put is not None
        assert (get.method, get.path, get.query, get.body) == ("GET", "/v2/keys/a", b"wait=true", b"")
        assert get.headers == {b"host": b"x:1", b"accept": b"*/*"}
        assert (put.method, put.path, put.query, put.body) == ("PUT", "/v2/keys/a", b"", b"value=1")


@pytest.mark.parametrize("what", NOT_PLAIN)
def test_what_is_not_plain(what: str) -> None:
    reader = PlainReader()
    assert reader.read(NOT_PLAIN[what]) is None
    assert reader.read(NOT_PLAIN[what]) is None


def test_only_so_many_heads_are_remembered() -> None:
    reader = PlainReader()
    for number in range(2500):
        assert reader.read(GET.replace(b"/a?", b"/%d?" % number).replace(b"x:1", b"x:%d" % number)) is not None

    assert max(len(reader._headers), len(reader._heads)) <= 1000


def test_a_whole_answer_is_one_write_and_may_be_sent_again() -> None:
    written: list[bytes] = []
    finished: list[bool] = []
    reply = PlainReply(written.append, is_secure=False)
    reply.on_finished = lambda: finished.append(reply.is_open)
    for _ in range(2):
        reply.open()
        answer = reply.send(404, b"X-Etcd-Index: 5\r\n", b"no")
    reply.open()
    reply.send_again(answer)

    head = b"HTTP/1.1 404 Not Found\r\nX-Etcd-Index: 5\r\n" + date_line() + b"Content-Length: 2\r\n\r\n"
    assert written == [head + b"no"] * 3
    assert finished == [False] * 3


def test_an_answer_of_unknown_length_comes_in_chunks() -> None:
    written: list[bytes] = []
    reply = PlainReply(written.append, is_secure=False)
    reply.open()
    reply.start(200, b"")
    assert reply.is_open
    reply.end(b"0123456789")

    assert written[0].endswith(b"\r\nTransfer-Encoding: chunked\r\n\r\n")
    assert written[1:] == [b"a\r\n0123456789\r\n0\r\n\r\n"]
    assert not reply.is_open


def test_nothing_is_written_to_a_client_that_is_gone() -> None:
    written: list[bytes] = []
    gone: list[bool] = []
    reply = PlainReply(written.append, is_secure=False)
    reply.open()
    reply.on_gone = lambda: gone.append(True)
    reply.lose()
    reply.lose()
    reply.send(200, b"", b"")
    reply.start(200, b"")
    reply.end(b"x")

    assert (written, gone) == ([], [True])
