"""The same random operations on the real etcd 3.5.1, 3.6 and 3.7 and ours: answers, codes and texts, field by field.

Both servers run one after the other with the same name, ports and token, so that ids, headers and Hash() agree too.
"""

import os
from pathlib import Path

import pytest

from etcdkit.base.errors import OUT_OF_RANGE
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.export_data_dir import export_data_dir
from tests.compat.transcript import Reply, record
from tests.support.compat.both import NEWER_VERSIONS, run_on_version
from tests.support.compat.operations import Operation, generate
from tests.support.harness import free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = pytest.mark.medium(order=1)

SEEDS = (1, 2, 3, 4, 5)
SEEDS_OF_HASH = (6, 7)
OPERATIONS_PER_SEED = 600
HASH_KV = Operation(b"/etcdserverpb.Maintenance/HashKV", b"", "HashKV")
HASH = Operation(b"/etcdserverpb.Maintenance/Hash", b"", "Hash")


def _run(tmp_path: Path, ports: tuple[int, int], operations: list[Operation], binary: Path) -> list[Reply]:
    tmp_path.mkdir(exist_ok=True)
    with start_etcd(tmp_path, client_port=ports[0], peer_port=ports[1], binary=binary) as server:
        return record(server.endpoint, operations)


def _is_known_difference(operation: Operation, expected: Reply, actual: Reply) -> bool:
    """HashKV of exactly the compacted revision: 3.5.1 refuses it, 3.5.33 and ours answer (as Range does)."""
    return (
        operation.path.endswith(b"HashKV")
        and expected.code == OUT_OF_RANGE
        and actual.message is not None
        and actual.message.compact_revision == pb.HashKVRequest.FromString(operation.message).revision
    )


@pytest.mark.slow(cases=["3", "4", "5"])
@pytest.mark.parametrize("seed", SEEDS)
def test_same_answers_as_the_real_etcd(tmp_path: Path, seed: int) -> None:
    _compare(tmp_path, seed, [*generate(seed, OPERATIONS_PER_SEED), HASH_KV])


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS_OF_HASH)
def test_the_whole_store_has_the_same_hash(tmp_path: Path, seed: int) -> None:
    """Hash() counts every bucket. Without compactions: 3.5.1 removes a tombstone of exactly the compacted revision,
    3.5.16 and ours keep it (HashKV counts it nowhere, and is compared after compactions too).

    3.5.1 does not write client URLs to the bucket `members`, so both begin with a directory that has them.
    """
    ports = free_port(), free_port()
    _run(tmp_path / "first", ports, [], ours_binary("etcd"))
    for name in ("real", "ours"):
        export_data_dir(DataDir(tmp_path / "first/default.etcd"), tmp_path / name / "default.etcd")
    _compare(tmp_path, seed, [*generate(seed, OPERATIONS_PER_SEED, compactions=False), HASH_KV, HASH], ports)


@pytest.mark.slow
@pytest.mark.parametrize("version", NEWER_VERSIONS)
@pytest.mark.parametrize("seed", range(1, int(os.environ.get("ETCDKIT_COMPAT_SEEDS", "2")) + 1))
def test_same_answers_as_the_version_that_we_behave_as(tmp_path, version, seed):
    operations = [*generate(seed, OPERATIONS_PER_SEED), HASH_KV, HASH]

    both = run_on_version(tmp_path, version, lambda server: record(server.endpoint, operations, is_newer=True))

    for number, (operation, expected, actual) in enumerate(zip(operations, both.theirs, both.ours, strict=True)):
        assert actual == expected, f"operation {number}: {operation.text}\n-- real --\n{expected}\n-- ours --\n{actual}"


def _compare(tmp_path: Path, seed: int, operations: list[Operation], ports: tuple[int, int] | None = None) -> None:
    ports = ports or (free_port(), free_port())

    theirs = _run(tmp_path / "real", ports, operations, reference_binary("etcd"))
    ours = _run(tmp_path / "ours", ports, operations, ours_binary("etcd"))

    for number, (operation, expected, actual) in enumerate(zip(operations, theirs, ours, strict=True)):
        assert actual == expected or _is_known_difference(operation, expected, actual), (
            f"seed {seed}, operation {number}: {operation.text}\n--- real ---\n{expected}\n--- ours ---\n{actual}"
        )


def test_the_operations_reach_every_corner() -> None:
    """A generator that only ever makes errors, or none, would compare nothing."""
    operations = generate(1, OPERATIONS_PER_SEED)
    paths = {operation.path for operation in operations}

    assert len(operations) * len(SEEDS) >= 2000
    assert len(paths) >= 10
    nested = [pb.TxnRequest.FromString(op.message) for op in operations if op.path.endswith(b"Txn")]
    assert any(op.HasField("request_txn") for txn in nested for op in txn.success)
