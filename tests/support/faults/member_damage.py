"""Damages the files of a member: at random places, or in records that a rescue must decide about.

One kind of damage leaves no trace and is not made: zeros from the end of a record to the end of the log.
"""

import os
import shutil
from contextlib import closing
from dataclasses import dataclass, field

from etcdkit.storage.backend.checksums.blocks import DATABASE
from etcdkit.storage.backend.pages.page_file import BRANCH, LEAF, PageFile, kind_of, read_free_pages
from etcdkit.storage.backend.salvage.walk import read_databases
from tests.support.faults.member_history import CHANGED_KEY, FIRST_ROLE, LAST_ROLE, SPOILED_KEY, Origin, corrupt

SECTOR = 512


@dataclass
class Damage:
    """What was done to a directory."""

    in_store: list = field(default_factory=list)  # lost or overwritten parts, as texts
    in_log: list = field(default_factory=list)
    values: dict = field(default_factory=dict)  # those with a changed byte: revision -> the value that is there now
    role: bytes = b""  # one with a changed byte

    @property
    def is_exact(self):
        """Whether it is known which records were hit, and the log is whole."""
        return not self.in_store and not self.in_log


def damage_at_random(history, member, random):
    store_count, log_count = random.choice([(1, 0), (1, 0), (2, 0), (0, 1), (0, 2), (1, 1), (1, 1), (3, 3)])
    in_store = [damage_store(member, random) for _ in range(store_count)]
    return Damage(in_store, [damage_log(member, random) for _ in range(log_count)])


def damage_a_value(history, member, random):
    return _change_values(history, member, [random.choice(_list_values(history))])


def damage_a_repeated_value(history, member, random):
    """The log has a refused request for the same key, between requests that have the values of its neighbours."""
    return _change_values(history, member, [each for each in _list_values(history) if each[1] == CHANGED_KEY])


def damage_a_spoiled_value(history, member, random):
    """Its checksum fits neither what is stored nor what the log has. If there is none, two others are hit."""
    values = _list_values(history)
    spoiled = [(revision, key, corrupt(value)) for revision, key, value in values if key == SPOILED_KEY]
    return _change_values(history, member, spoiled or random.sample(values, 2))


def damage_a_role(history, member, random):
    damage = damage_a_value(history, member, random)
    if history.origin != Origin.OLD:  # nothing would show it
        damage.role = random.choice((FIRST_ROLE, LAST_ROLE, LAST_ROLE))
        stored = b"\n%c%b" % (len(damage.role), damage.role)
        _replace(member / "snap/db", stored, corrupt(stored))
    return damage


def damage_older_checksums(history, member, random):
    """Only the newer state of the store can tell that a value is corrupt. Both states lack another record."""
    first, second = random.sample(_list_values(history), 2)
    damage = _change_values(history, member, [first])
    path = member / "snap/db"
    with closing(PageFile(path)) as file:
        newer, older = (read_databases(file, roots).get(DATABASE, (0, 0))[1] for roots in file.roots)
    if history.origin != Origin.OLD and newer != older:
        overwrite(path, older * file.page_bytes, bytes(file.page_bytes))
        revision, key, _ = second
        head = b"%b_%b\n%c%b" % (revision.to_bytes(8, "big"), bytes(8), len(key), key)
        _replace(path, head, head[:17] + bytes(len(head) - 17))
        damage.in_store.append(f"store: the older checksums, and revision {revision}")
    return damage


def _list_values(history):
    """Return revision, key and value of the stored puts whose value no other put has."""
    changes = enumerate(history.model.changes[: history.stored_revision + 1])
    puts = [(revision, key, value) for revision, each in changes for key, value in each]
    return [put for put in puts if put[2] not in (None, b"the same")]


def _change_values(history, member, puts):
    for _, _, value in puts:
        _replace(member / "snap/db", value, corrupt(value))
    return Damage(values={revision: corrupt(value) for revision, _, value in puts})


def _replace(path, old, new):
    """Change all copies, also those in free pages. A compaction may have left none."""
    path.write_bytes(path.read_bytes().replace(old, new))


def overwrite(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def damage_store(member, random):
    paths = list(member.glob("snap/db"))
    kind = random.choice(["page", "page", "page", "noise", "sector", "sector", "meta", "cut", "lost"])
    if not paths or kind == "lost":
        (member / "snap/db").unlink(missing_ok=True)
        return "store lost"
    file = PageFile(paths[0])
    free = (file.roots and read_free_pages(file, file.roots[0])) or set()
    pages = [number for number in range(2, file.count_pages()) if number not in free]
    if kind == "noise":
        pages = [number for number in pages if kind_of(file.read_page(number)) in (BRANCH, LEAF)]
    file.close()
    size = file.page_bytes
    offset = size * (random.randrange(2) if kind == "meta" or not pages else random.choice(pages))
    if kind == "cut":
        os.truncate(paths[0], offset)
    elif kind == "sector":
        offset += random.randrange(0, size, SECTOR)
        overwrite(paths[0], offset, bytes(SECTOR))
    else:
        overwrite(paths[0], offset, random.randbytes(size) if kind == "noise" else bytes(size))
    return f"store: {kind} at {offset}"


def damage_log(member, random):
    segments = [path for path in sorted(member.glob("wal/*.wal")) if path.read_bytes().strip(b"\0")]
    kind = random.choice(["bit", "bit", "sector", "sector", "noise", "cut", "segment", "snapshot", "lost"])
    if not segments or kind == "lost":
        shutil.rmtree(member / "wal", ignore_errors=True)
        return "log lost"
    if kind == "snapshot":
        for path in sorted(member.glob("snap/*.snap"))[-1:]:
            overwrite(path, 20, random.randbytes(30))
        return "snapshot garbled"
    path = random.choice([*segments, segments[-1]])
    content = path.read_bytes().rstrip(b"\0")
    offset = random.randrange(len(content))
    if kind == "segment":
        path.unlink()
    elif kind == "cut":
        os.truncate(path, offset)
    elif kind == "bit":
        overwrite(path, offset, bytes([content[offset] ^ 1 << random.randrange(8)]))
    elif kind == "sector" and offset // SECTOR < (len(content) - 1) // SECTOR:
        overwrite(path, offset // SECTOR * SECTOR, bytes(SECTOR))
    else:
        overwrite(path, offset, random.randbytes(100))
    return f"log: {kind} at {offset} of {path.name}"
