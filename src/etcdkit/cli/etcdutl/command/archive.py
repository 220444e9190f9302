"""etcdutl snapshot verify | ls | get | diff: looks into archives without a server."""

import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from difflib import unified_diff
from itertools import islice
from pathlib import Path

from etcdkit.admin.archive.contents import Contents
from etcdkit.admin.archive.history import History
from etcdkit.admin.archive.lineage import list_histories
from etcdkit.admin.archive.overview import list_folder, list_gaps
from etcdkit.admin.archive.verify import ArchiveDamaged, ArchiveSummary, verify_archive
from etcdkit.admin.errors import AdminError
from etcdkit.admin.point_in_time import is_incremental
from etcdkit.base.display.key_text import safe_text
from etcdkit.base.go.text import human_bytes, join_escapes, to_bytes, to_text
from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.exits import BAD_ARGS, BAD_FEATURE, ERROR, Exit
from etcdkit.cli.common.output import print_error, safe_message
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.client.keys.kubernetes import readable_value


def run_verify(session: OfflineSession) -> None:
    """Check all files, even if one is damaged."""
    if not session.words:
        raise Exit(BAD_ARGS, "snapshot verify requires at least one argument")
    _check_format(session, "simple", "json")
    is_json, failures = session.format == "json", 0
    names, gaps = [], []
    for word in session.words:
        if os.path.isdir(word):  # A folder stands for its archives.
            histories = _read_folder(Path(word))
            names += [str(archive.path) for history in histories for archive in history.archives]
            gaps += [f"{word}: {gap}" for gap in list_gaps(histories)]
        else:
            names.append(word)
    for name in names:
        try:
            summary = verify_archive(Path(name), check_hash=not session.flags.boolean("skip-hash-check"))
        except ArchiveDamaged as error:
            print_error(safe_message(f"{name} is {'corrupt' if os.path.lexists(name) else 'missing'}: {error}") + "\n")
            failures += 1
        else:
            print(json.dumps({"file": join_escapes(name), **asdict(summary)}) if is_json else _describe(name, summary))
    problems = [f"{failures} of {len(names)} files are corrupt"] * bool(failures) + gaps
    if problems:
        raise Exit(ERROR, "\n".join(map(safe_message, problems)))


def _read_folder(folder: Path) -> list[History]:
    if histories := list_histories(folder):
        return histories
    raise Exit(ERROR, safe_message(f"{folder} has no archives of `etcdctl snapshot save --keep`"))


def _describe(name: str, summary: ArchiveSummary) -> str:
    return "\n".join(
        [
            f"{safe_message(name)} is sound: {human_bytes(summary.bytes_total)}, revision {summary.revision}, "
            f"compacted at {summary.compact_revision}",
            f"  {summary.keys} keys with {summary.revisions} changes, {summary.leases} leases, {summary.users} users, "
            f"{summary.roles} roles, {summary.members} members",
            *(f"  note: {safe_message(note)}" for note in summary.notes),
        ]
    )


def run_list(session: OfflineSession) -> None:
    if not 1 <= len(session.words) <= 2:
        raise Exit(BAD_ARGS, "snapshot ls requires a file and, optionally, a prefix")
    _check_format(session, "simple")
    path, prefix = session.words[0], to_bytes("".join(session.words[1:]))
    if os.path.isdir(path):
        _list_histories(session, Path(path))
        return
    with _reported(path):
        entries = _open(path, session.flags.integer("revision")).entries(prefix)
    is_long = session.flags.boolean("long")
    for key, entry in entries.items():
        facts = f"{entry.mod_revision}\t{entry.version}\t{entry.value_bytes}\t{entry.lease:x}\t" if is_long else ""
        _write_line(key, facts)


def _list_histories(session: OfflineSession, folder: Path) -> None:
    if len(session.words) > 1 or session.flags.is_given("revision"):
        raise Exit(BAD_ARGS, "a prefix and --revision need one archive, and this is a directory")
    histories = _read_folder(folder)
    print("\n".join(list_folder(histories, with_archives=session.flags.boolean("long"))))
    print_error("".join(f"Warning: {gap}\n" for gap in list_gaps(histories)))


def run_get(session: OfflineSession) -> None:
    if len(session.words) != 2:
        raise Exit(BAD_ARGS, "snapshot get requires a file and a key")
    _check_format(session, "simple")
    path, key = session.words[0], to_bytes(session.words[1])
    with _reported(path):
        values = _open(path, session.flags.integer("revision")).values({key})
    if key not in values:
        raise Exit(ERROR, f"{path} has no such key")
    if session.flags.boolean("raw"):
        sys.stdout.buffer.write(values[key])
    else:
        for line in readable_value(values[key]).split(b"\n"):
            _write_line(line)


def run_diff(session: OfflineSession) -> None:
    if not 2 <= len(session.words) <= 3:
        raise Exit(BAD_ARGS, "snapshot diff requires two files and, optionally, a prefix")
    _check_format(session, "simple")
    old_path, new_path = session.words[:2]
    prefix = to_bytes("".join(session.words[2:]))
    if path := next(filter(is_incremental, (old_path, new_path)), None):
        raise Exit(ERROR, f"{path} is incremental, so the keys that did not change in it would count as absent")
    with _reported(old_path):
        old = _open(old_path)
        before = {key: entry.digest for key, entry in old.entries(prefix).items()}
    with _reported(new_path):
        new = _open(new_path)
        after = {key: entry.digest for key, entry in new.entries(prefix).items()}
    changed = sorted(key for key in {*before, *after} if before.get(key) != after.get(key))
    wants_values = session.flags.boolean("values")
    old_values = old.values(set(changed)) if wants_values else {}
    new_values = new.values(set(changed)) if wants_values else {}
    for key in changed:
        sign = b"+ " if key not in before else b"- " if key not in after else b"~ "
        _write_line(sign + key)
        for line in _compare(old_values.get(key, b""), new_values.get(key, b"")):
            _write_line(b"    " + to_bytes(line))


def _open(path: str, revision: int = 0) -> Contents:
    if os.path.isdir(path):
        raise AdminError("this is a directory: name one archive; `etcdutl snapshot ls --long` shows their revisions")
    if is_incremental(path):
        print_error(safe_message(f"Warning: {path} is incremental: it lacks all keys that did not change in it") + "\n")
    return Contents(Path(path), revision)


def _compare(old: bytes, new: bytes) -> Iterator[str]:
    """Yield the lines that differ, without the two file names."""
    before, after = (to_text(readable_value(value)).split("\n") if value else [] for value in (old, new))
    return islice(unified_diff(before, after, lineterm="", n=1), 2, None)


def _write_line(data: bytes, before: str = "") -> None:
    """Keys and values must not steer a terminal. A pipe gets them as they are."""
    shown = safe_text(to_text(data)).encode() if sys.stdout.isatty() else data
    sys.stdout.buffer.write(before.encode() + shown + b"\n")


def _check_format(session: OfflineSession, *allowed: str) -> None:
    if session.format not in allowed:
        raise Exit(BAD_FEATURE, f"{session.format} not supported as output format")


@contextmanager
def _reported(path: str) -> Iterator[None]:
    """End the program with an error that names the file."""
    try:
        yield
    except (AdminError, StorageError) as error:
        raise Exit(ERROR, safe_message(f"{path}: {error}")) from None
