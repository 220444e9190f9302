"""Cleanup of replaced store versions: each is closed, which frees its space, once no read transaction uses it."""

import os
import threading
from contextlib import suppress

from etcdkit.base.host import system
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.files import free_in_steps


class StoreCleanup:
    """The replaced versions of one store."""

    def __init__(self) -> None:
        self._waiting: list[StoreVersion] = []
        self._removals: list[threading.Thread] = []

    @property
    def is_removing(self) -> bool:
        return bool(self._removals) and any(thread.is_alive() for thread in self._removals)

    @property
    def holds_space(self) -> bool:
        return bool(self._waiting) or self.is_removing

    def add(self, version: StoreVersion) -> None:
        """Take a store version that is not written any more."""
        self._waiting.append(version)
        self.sweep()

    def sweep(self) -> None:
        """Close versions without readers. Readers do not report their end, so call it from time to time."""
        if not self._waiting and not self._removals:
            return
        pinned = [version for version in self._waiting if version.pins]
        for version in self._waiting:
            if not version.pins:
                self._remove(version)
        self._waiting = pinned
        self._removals = [thread for thread in self._removals if thread.is_alive()]

    def close(self) -> None:
        """Close all versions and wait for running removals."""
        for version in self._waiting:
            version.close()
        for removal in self._removals:
            removal.join()

    def _remove(self, version: StoreVersion) -> None:
        # To unmap a large file and free its blocks takes long.
        removal = threading.Thread(target=_close_and_free, args=[version], name="etcdkit-removal")
        try:
            removal.start()
        except RuntimeError:  # no thread is available, and the space may be needed
            version.close()
        else:
            self._removals.append(removal)


def _close_and_free(version: StoreVersion) -> None:
    descriptor = system.reopen_for_writing(version.pages.fileno())  # or the last close would free all at once
    version.close()
    if descriptor is not None:
        with suppress(OSError):  # closing frees the rest
            free_in_steps(descriptor, os.fspath(version.path.parent))
        os.close(descriptor)
