import io
from types import SimpleNamespace

import pytest

from etcdkit.client.keys import export_file
from etcdkit.client.keys.export_file import ExportWriter, InvalidLine, export_line, read_export
from etcdkit.pb.kv_pb2 import KeyValue
from tests.support.reference import REPOSITORY

SAVED = (REPOSITORY / "tests/e2e/dashboard/dashboard_export.jsonl").read_text()
KEYS = [
    (b"/i/crlf", b"a=1\r\n", False),
    (b"/i/empty", b"", False),
    (b"/i/leased", b"x", True),
    (b"/i/\xff\0", b"\0\xfe\xff", False),
]


class SlowPipe(io.BytesIO):
    def read(self, size):
        return super().read(1)


def test_a_line_is_written_as_the_dashboard_has_always_done():
    pair = KeyValue(
        key=b"/i/leased", value=b"x", version=1, create_revision=5, mod_revision=5, lease=0x6078A2B11414CD07
    )
    assert export_line(pair).decode() == SAVED.splitlines(keepends=True)[2]


def write(*pages):
    writer = ExportWriter()
    return b"".join([*(writer.add([KeyValue(key=bytes([key])) for key in page]) for page in pages), writer.finish()])


def read(content):
    return b"".join(each.key for each in read_export(io.BytesIO(content)))


@pytest.mark.parametrize("pages", [[], [b"a"], [b"ab"], [b"a", b"b"], [b"ab", b"c", b"de"]])
def test_an_export_that_is_cut_anywhere_is_refused(pages):
    whole, keys = write(*pages), b"".join(pages)

    assert read(whole) == read(whole[:-1]) == keys and whole.count(b"\n") == max(len(keys), 1)
    for part in [*(whole[:at] for at in range(len(whole) - 1)), *(whole[at:] for at in range(1, len(whole)))]:
        with pytest.raises(InvalidLine):
            read(part)


def test_exports_may_be_joined_and_sorted():
    lines = (write(b"abc") + write() + write(b"d")).splitlines(keepends=True)

    assert read(b"".join(reversed(lines))) == b"dcba"
    with pytest.raises(InvalidLine, match=r'line 4: .* has no "export_end", .* remove "export_begin"'):
        read(b"".join(lines[:2] + lines[3:]))
    assert read(b"".join(lines[:2]).replace(b',"export_begin":true', b"")) == b"ab"


@pytest.mark.parametrize("content", [b"", b"\xef\xbb\xbf\r\n"])
def test_an_empty_input_is_refused(content):
    with pytest.raises(InvalidLine, match="the input is empty"):
        read(content)


def test_a_stream_needs_only_read():
    stream = SimpleNamespace(read=io.BytesIO(SAVED.encode()).read)

    assert [each.key for each in read_export(stream)] == [key for key, _, _ in KEYS]


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
@pytest.mark.parametrize("mark", ["", "\ufeff"])
def test_another_encoding_is_refused(encoding, mark):
    file = io.BytesIO((mark + SAVED).encode(encoding))
    with pytest.raises(OSError, match="save it as UTF-8"):
        next(read_export(file))
    assert not file.closed


@pytest.mark.parametrize("mark", ["", "\ufeff"])
def test_files_as_editors_and_shells_save_them(mark):
    for line_end in ("\n", "\r\n", "\r", " \r\n\r\n\ufeff"):
        for file_end in ("", line_end, "\r\n\x1a"):
            file = SlowPipe((mark + line_end.join(SAVED.splitlines()) + file_end).encode())
            assert [each[1:] for each in read_export(file)] == KEYS
            assert not file.closed


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        (b'{"key":"YQ==","value":""', "expected one whole JSON object"),
        (b"[" * 2000, "expected one whole JSON object"),
        (b'{"error":"no leader"}', "the export broke off"),
        (b'{"key":"YQ=="}', 'the field "value" is missing'),
        (b'{"key":"","value":""}', "the key is empty"),
        (b'{"key":"/a","value":""}', 'the field "key" is not base64'),
        (b'{"key":"YQ==","value":"a b c d"}', 'the field "value" is not base64'),
        (b'{"key":"YQ==","value":null}', 'the field "value" is not base64'),
        (b"x" * 4000, "it has more than 3000 characters"),
    ],
    ids=lambda value: value[:30],
)
def test_an_error_names_its_line(line, reason, monkeypatch):
    monkeypatch.setattr(export_file, "LINE_CHARACTERS_MAX", 3000)
    with pytest.raises(InvalidLine, match=f"line 6: {reason}"):
        list(read_export(io.BytesIO(SAVED.encode() + b"\n" + line)))
