"""Holds the checked keys of an import in a temporary database, which is gone when the process ends.

A pipe can be read only once, a file may change after its check, and either may be larger than the memory.
"""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager

from etcdkit.admin.errors import FileError
from etcdkit.base.display.key_text import key_text
from etcdkit.client.keys.export_file import ExportedKey, InvalidLine


class KeySpool:
    """Each key once, in the order of the file."""

    def __init__(self, database: sqlite3.Connection, *, include_leased: bool) -> None:
        self._database = database
        self._include_leased = include_leased
        self.count = 0
        self.skipped = 0
        database.execute("CREATE TABLE keys (line INTEGER PRIMARY KEY, key BLOB UNIQUE, value BLOB, had_lease INTEGER)")

    def add(self, found: ExportedKey) -> None:
        """Raise InvalidLine if the key is there with another value."""
        if not self._database.execute("INSERT OR IGNORE INTO keys VALUES (?, ?, ?, ?)", found).rowcount:
            line, value = self._database.execute("SELECT line, value FROM keys WHERE key = ?", [found.key]).fetchone()
            if value != found.value:
                raise InvalidLine(found.line, f"the key {key_text(found.key)} has another value on line {line}")
        elif found.had_lease and not self._include_leased:
            self.skipped += 1
        else:
            self.count += 1

    def __iter__(self) -> Iterator[ExportedKey]:
        query = "SELECT * FROM keys WHERE ? OR NOT had_lease ORDER BY line"
        return map(ExportedKey._make, self._database.execute(query, [self._include_leased]))


@contextmanager
def open_spool(*, include_leased: bool) -> Iterator[KeySpool]:
    try:
        with closing(sqlite3.connect("")) as database:
            yield KeySpool(database, include_leased=include_leased)
    except sqlite3.OperationalError as error:
        raise FileError(
            f"cannot keep a temporary copy of the keys: {error}; set TMPDIR to a folder with room"
        ) from None
