"""A restore from upstream's own data directory, whose log has every request, after one bit of its store has flipped."""

import shutil

import pytest

from etcdkit import Client, admin
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.rescue import rescue
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema.revisions import encode_revision
from tests.harness import start_etcd
from tests.patience import PATIENCE_SECONDS
from tests.reference import reference_binary
from tests.unit.server.repair.short_log import records_of

PAGE = 4096
DELETION = 302


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    folder = tmp_path_factory.mktemp("upstream")
    with (
        start_etcd(folder, binary=reference_binary("etcd"), flags=["--unsafe-no-fsync"]) as member,
        Client(member.endpoint, timeout=PATIENCE_SECONDS) as client,
    ):
        for number in range(300):
            client.put(f"key/{number:03}", f"value {number} " * 5)
        client.delete_prefix("key/1")
        client.put("last", "value")
        client.maintenance.defragment(member.endpoint)  # so each record is in the file once
    return DataDir(member.data_dir)


def count_of_page(content, record):
    return content.index(record) // PAGE * PAGE + 10


FLIPS = {
    "count of puts": lambda content: count_of_page(content, b"value 250 "),
    "count of deletions": lambda content: count_of_page(content, encode_revision(DELETION, 99, True)),
    "form of a revision": lambda content: content.index(encode_revision(50, 0) + b"\n") + 8,
    "deleted key": lambda content: content.index(encode_revision(DELETION, 7, True) + b"\n") + 22,
    "version": lambda content: content.index(b"value 250 ") - 3,
}


def test_an_intact_directory_raises_no_doubt(stopped, tmp_path):
    report = admin.restore(stopped.path, tmp_path / "new")

    assert report.is_complete and f"keys from {stopped.db}" in report.notes[0]


@pytest.mark.parametrize("place", FLIPS)
def test_no_record_is_lost_or_changed(stopped, tmp_path, place):
    damaged = DataDir(shutil.copytree(stopped.path, tmp_path / "damaged"))
    content = bytearray(damaged.db.read_bytes())
    content[FLIPS[place](content)] ^= 2
    damaged.db.write_bytes(content)

    with rescue(damaged, tmp_path / "scratch") as rescued, BoltReader(stopped.db) as whole:
        assert records_of(rescued.database) == records_of(whole)
        assert not rescued.missing
        assert any("differs from the log" in text for text in rescued.uncertain) == (
            place in ("deleted key", "version")
        )
