"""etcdctl history KEY: the versions of a key, the newest first, and why there is no older one."""

import sys
from functools import partial
from typing import Final

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl import bulk
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.keys.export_file import export_line
from etcdkit.client.keys.history import VersionReader
from etcdkit.pb import kv_pb2

_ENDS: Final = {
    "created": b"The history ends at the key's creation.\n",
    "compacted": b"The history ends at a compaction: older versions are gone.\n",
    "missing": b"The key does not exist. If it was deleted, `get --rev` reads an earlier value.\n",
}


def run(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "history command needs one argument: a key")
    bulk.settle(session)
    reader = VersionReader(session.arguments[0])
    parts = bulk.read(session, reader)
    if session.format == "json":
        bulk.print_json("versions", parts, _json_version, lambda: {"revision": reader.revision, "end": reader.end})
    else:
        bulk.print_lines(parts, partial(_show_version, session))
        assert reader.end is not None
        sys.stdout.buffer.write(_ENDS[reader.end])


def _json_version(pair: kv_pb2.KeyValue) -> bytes:
    return export_line(pair).rstrip()


def _show_version(session: Session, pair: kv_pb2.KeyValue) -> bytes:
    return b"revision %d, version %d: %b" % (pair.mod_revision, pair.version, bulk.show_bytes(session, pair.value))
