"""`etcdctl export` as a function."""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.sync.client"]

import errno
import io
import os
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from typing import BinaryIO, NamedTuple

from etcdkit.admin.errors import AdminError, FileError, InvalidSetting, file_errors
from etcdkit.admin.keys.bulk import BulkClient, PathOrFile, ShowProgress, name_of, show_nothing
from etcdkit.base.disk.files import sync_name
from etcdkit.base.errors import EtcdError
from etcdkit.base.host import system
from etcdkit.client.keys.export_file import ExportWriter, error_line
from etcdkit.client.keys.prefix import ValueReader
from etcdkit.client.space import Text, to_bytes, to_number
from etcdkit.client.sync.client import Client
from etcdkit.client.sync.keys import read_parts


class ExportReport(NamedTuple):
    """How many keys were exported, and as of which revision."""

    keys: int
    revision: int


def export_keys(client: Client, file: PathOrFile, prefix: Text = "", *, revision: int = 0) -> ExportReport:
    """Write the keys below `prefix` as they were at one revision, by default the newest. Raise AdminError.

    `file` is open in binary mode, or is a path, which only a complete export replaces. The keys are written without
    the client's namespace.
    """
    if to_number(revision, "revision") < 0:
        raise InvalidSetting("revision must not be negative")
    with file_errors(name_of(file), "write", FileError), _open(file) as out, closing(BulkClient.like(client)) as bulk:
        return write_export(bulk, out, to_bytes(prefix), revision, show_nothing)


def write_export(client: BulkClient, out: BinaryIO, prefix: bytes, revision: int, show: ShowProgress) -> ExportReport:
    reader = ValueReader(client.namespace + prefix, revision=revision)
    writer = ExportWriter(client.namespace)
    try:
        for page in read_parts(client.call, reader):
            _write_all(out, writer.add(page))
            show("exporting", reader.done, reader.total)
        _write_all(out, writer.finish())
    except EtcdError as error:
        _write_all(out, writer.break_off() + error_line(error.text))
        raise AdminError(error.text) from error
    finally:
        out.flush()
    return ExportReport(reader.done, reader.revision)


def _write_all(out: BinaryIO | io.RawIOBase, data: bytes) -> None:
    """An unbuffered pipe or socket may take only a part of each write."""
    if not isinstance(out, io.RawIOBase):
        out.write(data)
        return
    while data:
        if not (written := out.write(data)):
            raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
        data = data[written:]


@contextmanager
def _open(file: PathOrFile) -> Iterator[BinaryIO]:
    if not isinstance(file, str | os.PathLike):
        yield file
    elif os.path.exists(file) and not os.path.isfile(file):  # a pipe or a device
        with open(file, "wb") as out:
            yield out
    else:
        with _replace(os.path.realpath(file)) as replacement:
            yield replacement


@contextmanager
def _replace(path: str) -> Iterator[BinaryIO]:
    folder, name = os.path.split(path)
    descriptor, temporary = tempfile.mkstemp(".part", f"{name}.", folder)
    try:
        with open(descriptor, "wb") as out:
            yield out
            out.flush()
            system.fsync(descriptor)
        os.replace(temporary, path)
        sync_name(path)
    finally:
        with suppress(FileNotFoundError):
            os.unlink(temporary)
