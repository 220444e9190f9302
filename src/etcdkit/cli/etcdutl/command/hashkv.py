"""etcdutl hashkv FILE [--rev]: the HashKV of a snapshot file, or of the data directory of a stopped member.

Members that hold the same keys have the same hash: `etcdctl endpoint hashkv` prints that of running ones.

Upstream: etcdutl/etcdutl/hashkv_command.go of 3.6, where this command is new.
"""

__lazy_modules__ = ["etcdkit.cli.common.printer.table"]

import sys
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.common.printer.choice import check_format
from etcdkit.cli.common.printer.table import table_lines
from etcdkit.cli.etcdutl.database_file import check_exists, wait_closed
from etcdkit.cli.etcdutl.served_keys import open_keys
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.state.mvcc.hash_kv import KvHash
from etcdkit.state.mvcc.offline_hash import hash_records
from etcdkit.storage.schema import buckets

HEADER: Final = ("hash", "hash revision", "compact revision")


def run(session: OfflineSession) -> None:
    check_format(session.format, ("simple", "json", "fields", "table"))
    wait_closed(session.words[0], session.lock_seconds)
    found = hash_file(session.words[0], session.flags.integer("rev"), session.flags.string("wal-dir"))
    lines = lines_of(found, session.format, session.behavior)
    # Bytes, since the lines of a table may not fit the encoding of the locale.
    sys.stdout.buffer.write("".join(f"{line}\n" for line in lines).encode())


def hash_file(path: str, revision: int, wal_dir: str = "") -> KvHash:
    """Return the hash of the keys in a file or a data directory."""
    check_exists(path)
    try:
        with open_keys(path, wal_dir) as reader:
            key, meta = buckets.NAMES[buckets.KEY], buckets.NAMES[buckets.META]
            meta_items = {name: value for items in reader.iterate(meta) for name, value in items}
            return hash_records(lambda: reader.iterate(key), meta_items, revision)
    except (Compacted, FutureRev) as error:
        raise Exit(ERROR, error.text.removeprefix("etcdserver: ")) from None


def lines_of(found: KvHash, format_: str, behavior: Behavior = V3_5) -> list[str]:
    """Return the lines of the answer in one of the formats."""
    cells = [str(found.hash), str(found.hash_revision), str(found.compact_revision)]
    if format_ == "json":
        names = ("hash", "hashRevision", "compactRevision")
        return ["{" + ",".join(f'"{name}":{cell}' for name, cell in zip(names, cells, strict=True)) + "}"]
    if format_ == "fields":
        return [f'"{name.capitalize()}" : {cell}' for name, cell in zip(HEADER, cells, strict=True)]
    if format_ == "table":
        return list(table_lines(HEADER, [cells], behavior))
    return [", ".join(cells)]
