"""The errors of the operator's tools. The commands have an exit code for each class."""

from collections.abc import Iterator
from contextlib import contextmanager

from etcdkit.base.errors import EtcdError


class AdminError(Exception):
    """An operation has failed; `str()` says why."""

    command_text = ""  # the same with flags in place of Python's arguments, if that differs


class InvalidSetting(AdminError, ValueError):
    """An argument or a setting is wrong."""


class FileError(AdminError):
    """A file of a backup folder, or an export, cannot be read or written."""


class DownloadError(AdminError):
    """A snapshot did not arrive completely."""


class InvalidDatabase(AdminError):
    """A file is not a bbolt database."""


class ClusterRefused(AdminError):
    """The endpoints cannot be examined: they refuse the user, or are no voters."""


def reason_of(error: OSError) -> str:
    """Return the system's text in Go's spelling."""
    return (error.strerror or str(error)).lower()


@contextmanager
def file_errors(path: object, step: str = "", kind: type[AdminError] = AdminError) -> Iterator[None]:
    """Turn an OSError into an error that names the step and the file, or else `path`."""
    try:
        yield
    except OSError as error:
        raise kind(f"{step}{' ' if step else ''}{error.filename or path}: {reason_of(error)}") from None


@contextmanager
def request_errors(prefix: str = "") -> Iterator[None]:
    try:
        yield
    except EtcdError as error:
        raise AdminError(f"{prefix}{error}") from error
