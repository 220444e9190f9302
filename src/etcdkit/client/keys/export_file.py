"""The format of an export: one JSON object on each line, with the key and the value in base64.

    {"key":"L2E=","value":"MQ==","version":1,"created":2,"modified":2,"lease":""}

Rules
  * The first line also has the mark "export_begin":true, and the last one "export_end":true. An export without keys is
    one line with only these marks. An export that has failed ends with {"error":"..."}.
  * A file is whole if it has at least one line, and as many marks of each kind. So exports may be joined or sorted, and
    a file needs no marks.
"""

import io
import json
from binascii import a2b_base64, b2a_base64
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, BinaryIO, Final, NamedTuple

from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.pb import kv_pb2

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

# Enough for a value of 48 MiB; upstream advises against requests above 10 MiB.
LINE_CHARACTERS_MAX: Final = 64 * 1024 * 1024
# With the byte order marks of files that were joined, and the end-of-file mark that Windows' `copy` adds.
_PADDING: Final = " \t\n\f\v\xa0\ufeff\x1a"
_BEGIN: Final = "export_begin"
_END: Final = "export_end"
_LINE_END: Final = b"}\n"


class ExportedKey(NamedTuple):
    line: int
    key: bytes
    value: bytes
    had_lease: bool


class InvalidLine(ValueError):
    def __init__(self, line: int, reason: str) -> None:
        super().__init__(f"line {line}: {reason}")


def export_line(pair: kv_pb2.KeyValue, namespace: bytes = b"") -> bytes:
    """No field needs escapes, and `json` would take most of an export's time to find that out."""
    return b'{"key":"%b","value":"%b","version":%d,"created":%d,"modified":%d,"lease":"%b"}\n' % (
        b2a_base64(pair.key.removeprefix(namespace), newline=False),
        b2a_base64(pair.value, newline=False),
        pair.version,
        pair.create_revision,
        pair.mod_revision,
        b"%x" % pair.lease if pair.lease else b"",
    )


class ExportWriter:
    """Turns pages of keys into the pieces of a file. The last line stays open until it is known whether it ends it."""

    def __init__(self, namespace: bytes = b"") -> None:
        self._namespace = namespace
        self._has_open_line = False

    def add(self, page: Sequence[kv_pb2.KeyValue]) -> bytes:
        """The page must not be empty."""
        lines = [export_line(pair, self._namespace) for pair in page]
        if self._has_open_line:
            lines.insert(0, _LINE_END)
        else:
            lines[0] = lines[0].removesuffix(_LINE_END) + f',"{_BEGIN}":true}}\n'.encode()
        self._has_open_line = True
        return b"".join(lines).removesuffix(_LINE_END)

    def finish(self) -> bytes:
        beginning = "" if self._has_open_line else f'{{"{_BEGIN}":true'
        return f'{beginning},"{_END}":true}}\n'.encode()

    def break_off(self) -> bytes:
        """Return what must precede the line of an error."""
        return _LINE_END if self._has_open_line else b""


def error_line(text: str) -> bytes:
    return json.dumps({"error": text}, separators=(",", ":")).encode() + b"\n"


def read_export(file: BinaryIO, namespace: bytes = b"") -> Iterator[ExportedKey]:
    """Yield the keys of a file or a pipe, also after an editor or a shell has saved it. Raise InvalidLine.

    Raise OSError if the file cannot be read, or is not in UTF-8.
    """
    reader = ExportReader()
    yield from reader.read(file, namespace)
    reader.check_whole()


@dataclass(slots=True, kw_only=True)
class ExportReader:
    """Reads a file in parts of whole lines, as the dashboard gets it. The fields say what the earlier parts had."""

    lines: int = 0
    begin_marks: int = 0
    end_marks: int = 0
    has_content: bool = False

    def read(self, part: BinaryIO, namespace: bytes = b"") -> Iterator[ExportedKey]:
        with closing(_read_lines(part)) as lines:
            for text in lines:
                self.lines += 1
                if len(text) > LINE_CHARACTERS_MAX:
                    raise InvalidLine(self.lines, f"it has more than {LINE_CHARACTERS_MAX} characters")
                if text := text.strip(_PADDING):
                    fields, self.has_content = _parse_line(text, self.lines), True
                    self.begin_marks += _BEGIN in fields
                    self.end_marks += _END in fields
                    if fields.keys() != {_BEGIN, _END}:
                        yield _read_key(fields, self.lines, namespace)

    def check_whole(self) -> None:
        """After the last part, raise InvalidLine if keys are missing."""
        if not self.has_content:
            raise InvalidLine(1, "the input is empty, so its export has failed or did not run")
        if self.begin_marks != self.end_marks:
            found, missing = (_BEGIN, _END) if self.begin_marks > self.end_marks else (_END, _BEGIN)
            reason = f'the file ends, and an export has no "{missing}", so keys are missing'
            raise InvalidLine(self.lines, f'{reason}. To import a part on purpose, remove "{found}"')


def _read_lines(file: BinaryIO) -> Generator[str]:
    lines = io.TextIOWrapper(io.BufferedReader(_Borrowed(file)), "utf-8-sig")
    try:
        while text := lines.readline(LINE_CHARACTERS_MAX + 1):
            if "\0" in text[:2]:  # UTF-16 without its mark is valid UTF-8
                raise NotUtf8Error
            yield text
    except UnicodeDecodeError:
        raise NotUtf8Error from None


class _Borrowed(io.RawIOBase):
    """The caller's file, which stays open. It needs only `read`, as a download or a member of a tar stream has."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer, /) -> int:
        room = memoryview(buffer)
        try:
            data = self._file.read(len(room))
        except OSError:
            raise
        except Exception as error:  # For a cut or corrupt file, gzip, lzma and zipfile each have their own errors.
            raise OSError(str(error)) from error
        room[: len(data)] = data
        return len(data)


def _parse_line(text: str, line: int) -> dict[str, Any]:
    try:
        fields = json.loads(text)
    except ValueError, RecursionError:
        fields = None
    if not isinstance(fields, dict):
        raise InvalidLine(line, 'expected one whole JSON object, such as {"key":"L2E=","value":"MQ=="}')
    if "error" in fields and "key" not in fields:
        raise InvalidLine(line, "the export broke off here, so keys are missing")
    return fields


def _read_key(fields: dict[str, Any], line: int, namespace: bytes) -> ExportedKey:
    key = namespace + _decode_field(fields, "key", line)
    if not key:
        raise InvalidLine(line, "the key is empty")
    had_lease = fields.get("lease") not in (None, "", "0", 0)
    return ExportedKey(line, key, _decode_field(fields, "value", line), had_lease)


def _decode_field(fields: dict[str, str], name: str, line: int) -> bytes:
    if name not in fields:
        raise InvalidLine(line, f'the field "{name}" is missing')
    try:
        return a2b_base64(fields[name], strict_mode=True)
    except TypeError, ValueError:
        raise InvalidLine(line, f'the field "{name}" is not base64') from None
