"""etcdctl ls [PREFIX]: the keys and folders right below a prefix, at one revision."""

from base64 import b64encode

from etcdkit.base.go.text import to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl import bulk
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.keys.folders import FolderReader, ListedName


def run(session: Session) -> None:
    if len(session.words) > 1:
        raise Exit(BAD_ARGS, "ls command accepts at most one argument: a prefix")
    separator = to_bytes(session.flags.string("separator"))
    if not separator:
        raise Exit(BAD_ARGS, "--separator must not be empty")
    bulk.settle(session)
    reader = FolderReader(b"".join(session.arguments), separator)
    parts = bulk.read(session, reader)
    if session.format == "json":
        bulk.print_json("entries", parts, _json_entry, lambda: {"revision": reader.revision})
    else:
        bulk.print_lines(parts, lambda entry: _show_entry(session, entry, separator))
    if not reader.done:
        session.print_error("No v3 keys found. For v2 keys, 'ls' is a command of API 2: ETCDCTL_API=2 etcdctl ls\n")


def _show_entry(session: Session, entry: ListedName, separator: bytes) -> bytes:
    shown = bulk.show_bytes(session, entry.name)
    if not entry.is_folder and entry.name.endswith(separator):  # A script that descends would list it for ever.
        session.print_error(f"Note: {shown.decode()} is a key, not a folder; -w json tells them apart.\n")
    return shown


def _json_entry(entry: ListedName) -> bytes:
    return b'{"key":"%b","is_folder":%b}' % (b64encode(entry.name), b"true" if entry.is_folder else b"false")
