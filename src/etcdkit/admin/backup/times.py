"""Times at which revisions were current, until an archive has them.

They are also in a file, one a line: `<fingerprint of the keys>:<unix time in ms> <revision>`. A cluster gives its
revisions again after a crash of the archiver, but nothing else knows their times. If the cluster was restored
meanwhile, they are other revisions with the same numbers; the fingerprint shows that.
"""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.base.disk.files import open_private, replace_file
from etcdkit.base.disk.presence import exists
from etcdkit.base.host import system
from etcdkit.storage.bolt.reader import Item

# The last line may be half a line. Those of older versions have no fingerprint.
_LINE: Final = re.compile(r"^(?:([0-9a-f]*):)?(\d{1,18}) (\d{1,18})\n", re.MULTILINE)


class _Note(NamedTuple):
    revision: int
    fingerprint: str


class Times:
    """The times that are in no archive yet. Each method but `items` may raise OSError."""

    def __init__(self, path: Path) -> None:
        """Read what the last run left."""
        self._path = path
        text = path.read_text(errors="replace") if exists(path) else ""
        self._notes = {int(time_ms): _Note(int(revision), mark) for mark, time_ms, revision in _LINE.findall(text)}
        self._inherited = {note.revision for note in self._notes.values()}
        self._write()

    def add(self, time_ms: int, revision: int, fingerprint: int) -> None:
        """Note that a revision was current just before a time."""
        self._notes[time_ms] = _Note(revision, f"{fingerprint:x}")
        with open(self._path, "a", opener=open_private) as file:
            file.write(self._line(time_ms))
            file.flush()
            system.fsync(file.fileno())

    def compare(self, revision: int, fingerprint: int) -> None:
        """The follower has come to a revision: forget its times of the last run, unless the keys are the same."""
        if revision in self._inherited:
            self._forget(lambda note: note.revision == revision and note.fingerprint != f"{fingerprint:x}")

    def forget_after(self, revision: int) -> None:
        """The cluster is at a revision: later ones were undone."""
        self._forget(lambda note: note.revision > revision)

    def items(self, reached: int) -> list[Item]:
        """Return the times of revisions up to `reached`, for the bucket `times`."""
        ready = sorted((time_ms, note.revision) for time_ms, note in self._notes.items() if note.revision <= reached)
        return [(time_ms.to_bytes(8, "big"), revision.to_bytes(8, "big")) for time_ms, revision in ready]

    def forget_until(self, revision: int) -> None:
        """An archive has the times up to a revision now."""
        self._forget(lambda note: note.revision <= revision)

    def _forget(self, is_meant: Callable[[_Note], bool]) -> None:
        left = {time_ms: note for time_ms, note in self._notes.items() if not is_meant(note)}
        if len(left) < len(self._notes):
            self._notes = left
            self._write()

    def _line(self, time_ms: int) -> str:
        note = self._notes[time_ms]
        return f"{note.fingerprint}:{time_ms} {note.revision}\n"

    def _write(self) -> None:
        replace_file(self._path, "".join(map(self._line, self._notes)).encode())
