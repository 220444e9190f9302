"""The errors of the operator's tools. The commands have an exit code for each class."""

from __future__ import annotations


class AdminError(Exception):
    """An operation has failed; `str()` says why."""


class FileError(AdminError):
    """A file of a backup folder cannot be read or written."""


class DownloadError(AdminError):
    """A snapshot did not arrive completely."""


class InvalidDatabase(AdminError):
    """A file is not a bbolt database."""


class ClusterRefused(AdminError):
    """The endpoints cannot be examined: they refuse the user, or are no voters."""
