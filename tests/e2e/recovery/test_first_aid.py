"""One command for every damaged data directory: `etcdutl snapshot restore DIR` (docs/operate/recovery.md).

    damage                             what the command gives back
    one part is damaged or lost        everything that was acknowledged
    two parts are                      with --apply-uncertain all that is left, and the names of what is missing

The member was killed, so the end of the log is not in its store. `shorten_log` removes the old part of the log, which a
member that has made many snapshots does not have either.
"""

import re
import shutil
import struct
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

import pytest

from etcdkit import admin
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.state.mvcc.key_value import key_of
from etcdkit.storage.backend.pages.page_file import BRANCH, LEAF, OVERFLOW, PageFile, nodes_of
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema.revisions import is_tombstone
from etcdkit.storage.wal import Wal, WalSnapshot, read_contents, valid_snapshot_entries
from tests.e2e import damage
from tests.e2e.damage import Damage
from tests.support.compat.both import Client
from tests.support.compat.directories import look, write
from tests.support.faults.repairs import GATE_OFF, wait_committed
from tests.support.harness import clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=4)

KEYS: Final = 1500
Values = dict[bytes, bytes]

AFTER_END: Final = "what was written after raft index"

# Damage of one kind: nothing may be missing.
ALONE: Final[Sequence[Damage]] = [
    damage.store_lost,
    damage.store_cut_in_half,
    damage.store_left_by_a_full_disk,
    damage.leaf_zeroed,
    damage.leaf_overwritten,
    damage.leaf_head_zeroed,
    damage.branch_zeroed,
    damage.first_meta_zeroed,
    damage.second_meta_zeroed,
    damage.list_of_buckets_zeroed,
    damage.log_sector_zeroed,
    damage.log_bit_flipped,
    damage.log_begins_with_noise,
    damage.log_ends_in_a_full_disk,
    damage.newest_snapshot_garbled,
    damage.lock_files_lost,
]


@pytest.fixture(scope="module")
def killed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, Values]]:
    """The data directory of a killed member, and the values that its clients know of."""
    folder = tmp_path_factory.mktemp("killed")
    with start_etcd(folder, binary=ours_binary("etcd"), flags=("--snapshot-count=1000",)) as server:
        with Client(server.endpoint) as client:
            for number in range(KEYS):
                request = pb.PutRequest(key=b"first/%04d" % number, value=b"%d " % number * 20)
                client.call("KV/Put", request, pb.PutResponse)
        write(server, seed=5, count=300)
        wait_committed(server)  # A kill during a commit may leave parts of large values on its pages.
        with Client(server.endpoint) as client:  # the end of the log: perhaps not in the store
            for number in range(20):
                client.call("KV/Put", pb.PutRequest(key=b"last/%02d" % number, value=b"%d " % number), pb.PutResponse)
        values = {kv.key: kv.value for kv in look(server).kvs}
        server.kill()
    damage.cut_off_unused_space(server.data_dir / "member")
    yield server.data_dir, values


def rescue(data_dir: Path, *flags: str) -> tuple[Values, list[str]]:
    """Run the command; return the values in the new directory, and what is missing. The old one must not change."""
    before = {path: path.read_bytes() for path in data_dir.rglob("*") if path.is_file()}
    target = data_dir.with_name("restored")
    command = [str(ours_binary("etcdutl")), "snapshot", "restore", str(data_dir), f"--data-dir={target}", *flags]
    done = subprocess.run(command, capture_output=True, text=True, env=clean_environment(), check=False)
    assert done.returncode == 0, done.stderr
    assert {path: path.read_bytes() for path in data_dir.rglob("*") if path.is_file()} == before
    values: Values = {}
    with BoltReader(target / "member/snap/db") as reader:
        for items in reader.iterate(b"key"):
            for record, stored in items:
                if is_tombstone(record):
                    values.pop(key_of(stored), None)
                elif stored:  # the mark of the bump is empty
                    kv = KeyValue.FromString(stored)
                    values[kv.key] = kv.value
    return values, [line for line in done.stderr.splitlines() if line.startswith("MISSING")]


def copy(killed: tuple[Path, Values], folder: Path, *damages: Damage) -> Path:
    shutil.copytree(killed[0], folder / "data")
    for inflict in damages:
        inflict(folder / "data/member")
    return folder / "data"


def shorten_log(member: Path) -> None:
    """Leave only what follows the newest snapshot."""
    data_dir = DataDir(member.parent)
    recorded = valid_snapshot_entries(str(data_dir.wal))
    snapshot = find_snapshot(data_dir, [(each.term, each.index) for each in recorded])
    start = WalSnapshot(snapshot.index, snapshot.term, snapshot.conf_state)
    contents = read_contents(str(data_dir.wal), start)
    shutil.rmtree(data_dir.wal)
    wal = Wal.create(str(data_dir.wal), contents.metadata)
    wal.persist(wal.encode_snapshot(start))
    wal.persist(wal.encode(list(contents.entries), contents.hard_state))
    wal.close()
    damage.cut_off_unused_space(member)


@pytest.mark.parametrize("inflict", ALONE, ids=lambda inflict: inflict.__name__)
def test_one_damage_loses_nothing(inflict: Damage, killed: tuple[Path, Values], tmp_path: Path) -> None:
    values, missing = rescue(copy(killed, tmp_path, inflict))
    assert values == killed[1]
    assert missing == []


def test_a_program_gets_the_report(killed, tmp_path):
    settings = admin.RestoreSettings(accept_loss=True)
    report = admin.restore(copy(killed, tmp_path, damage.log_lost), tmp_path / "restored", settings)
    assert not report.is_complete and report.notes
    assert any(AFTER_END in text for text in report.missing)


def name_of(value: str | Sequence[Damage]) -> str:
    return "" if isinstance(value, str) else "+".join(each.__name__ for each in value)


# Several parts are damaged: what is missing is named.
TOGETHER: Final[Sequence[tuple[Sequence[Damage], str]]] = [
    ((damage.log_lost,), AFTER_END),
    ((damage.log_end_zeroed,), AFTER_END),
    ((damage.log_file_cut_off,), AFTER_END),
    ((damage.log_lost, damage.leaf_zeroed), "keys written between revision"),
    ((damage.log_lost, damage.branch_zeroed), AFTER_END),
    ((damage.store_lost, damage.log_sector_zeroed), "of the log"),
    ((shorten_log, damage.leaf_zeroed), "keys written between revision"),
    ((shorten_log, damage.leaf_head_zeroed), "keys written between revision"),
    ((shorten_log, damage.list_of_buckets_zeroed), ""),
    ((shorten_log, damage.first_meta_zeroed), ""),
    ((shorten_log, damage.store_lost), "entries 1 to"),
]


@pytest.mark.parametrize(
    ("damages", "expected"),
    TOGETHER,
    ids=lambda value: "" if isinstance(value, str) else "+".join(each.__name__ for each in value),
)
def test_what_is_lost_is_on_no_page_any_more_and_is_named(
    damages: Sequence[Damage], expected: str, killed: tuple[Path, Values], tmp_path: Path
) -> None:
    data_dir = copy(killed, tmp_path, *damages)
    values, missing = rescue(data_dir, "--apply-uncertain", "--accept-loss")

    assert any(expected in line for line in missing) if expected else not missing
    lost = {key: value for key, value in killed[1].items() if values.get(key) != value}
    if not missing:
        assert not lost
    content = b"".join(readable_content(path) for path in data_dir.rglob("*") if path.is_file())
    assert [key for key, value in lost.items() if is_in(content, key, value)] == []


def readable_content(path: Path) -> bytes:
    """Return a file's content, without what is left of the two records that reach into a lost sector of the log."""
    if path.name == "db":
        with closing(PageFile(path)) as file:
            return b"".join(used_part(file, number) for number in range(file.count_pages()))
    content = path.read_bytes()
    return re.sub(rb"(?s).{130}\0{400,}.{120}", b"", content) if path.suffix == ".wal" else content


def used_part(file: PageFile, number: int) -> bytes:
    """Return what a page stores. LMDB may leave old memory in its middle, and after a large value."""
    page, kind = file.read_raw(number), file.read_kind(number)
    if kind == OVERFLOW:
        return b""  # it counts with its leaf, which knows where the value ends
    if kind not in (BRANCH, LEAF):
        return page
    lower, upper = struct.unpack_from("<12xHH", page)
    nodes = nodes_of(file, page, set())[0] if kind == LEAF else []
    return page[:lower] + page[upper:] + b"".join(node.value or b"" for node in nodes)


def is_in(content: bytes, key: bytes, value: bytes) -> bool:
    """Return whether a record or a request with them is there: a few small fields are between key and value."""
    return re.search(b"(?s)%b.{2,16}%b" % (re.escape(key), re.escape(value)), content) is not None


@pytest.mark.parametrize(
    "inflict",
    [
        damage.log_lost,
        damage.log_sector_zeroed,
        damage.store_cut_in_half,
        damage.leaf_zeroed,
        damage.branch_zeroed,
        damage.first_meta_zeroed,
    ],
    ids=lambda inflict: inflict.__name__,
)
def test_a_member_that_refuses_to_start_names_the_command(
    inflict: Damage, killed: tuple[Path, Values], tmp_path: Path
) -> None:
    data_dir = copy(killed, tmp_path, inflict)
    server = start_etcd(tmp_path, binary=ours_binary("etcd"), data_dir=data_dir, flags=[GATE_OFF], wait=False)
    assert server.process.wait(PATIENCE_SECONDS) == 1
    last = (tmp_path / "default.log").read_text().splitlines()[-1]
    assert f"etcdutl snapshot restore {data_dir} --data-dir {data_dir}.restored" in last
