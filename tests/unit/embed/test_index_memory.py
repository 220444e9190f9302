"""The size of the key index is known, and a limit that is too small for it is reported."""

import logging
import tracemalloc

import pytest

from benchmarks.memory_limit import NOT_ENFORCED
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.embed.index_memory import ENOUGH, TOO_LITTLE, Headroom, estimate_bytes
from etcdkit.state.mvcc.index import Index
from etcdkit.state.mvcc.key_history import PUT, pack_record
from tests.support.harness import read_page
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.small_disk import MIB


@pytest.mark.parametrize(("keys", "key_bytes", "versions"), [(3000, 30, 1), (3000, 400, 2), (3, 30, 3000)])
def test_the_estimate_is_near_what_python_allocates(keys, key_bytes, versions):
    tracemalloc.start()
    try:
        index = Index()
        for revision in range(keys * versions):
            index.put(b"%*d" % (key_bytes, revision % keys), pack_record(revision, PUT, 0), revision)
        allocated, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert estimate_bytes(index) == pytest.approx(allocated, rel=0.2)


@pytest.mark.parametrize(("limit", "expected"), [(512 * MIB, [(177, TOO_LITTLE), (124, ENOUGH)] * 2), (None, [])])
def test_the_warning_begins_and_ends_once_for_each_growth(caplog, limit, expected):
    log = logging.Logger("")
    log.addHandler(caplog.handler)
    headroom = Headroom(log, MemoryPlan(128 * MIB, limit_bytes=limit))
    logged = []
    for index_mib in [*range(400), *range(400, 0, -1)] * 2:
        headroom.update(index_mib * MIB)
        logged += [(index_mib, record.msg) for record in caplog.records]
        caplog.clear()

    assert logged == expected


@pytest.mark.slow(order=5)
def test_a_member_reads_the_limit_of_its_cgroup(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], memory_bytes=512 * MIB) as cluster:
        [member] = cluster.members
        if not member.memory.is_enforced:
            pytest.skip(NOT_ENFORCED)
        page = read_page(f"{member.client_url}/metrics", timeout=PATIENCE_SECONDS)[1].decode()
        values = dict(line.rsplit(" ", 1) for line in page.splitlines())
        assert float(values["etcdkit_memory_limit_bytes"]) == 512 * MIB
        assert float(values["etcdkit_key_index_bytes"]) > 0
        member.stop()
        assert member.count(f'"memory-budget-bytes":{128 * MIB}') and not member.count(TOO_LITTLE)
        assert member.memory.peak_bytes > 10 * MIB

        member.restart(flags=[f"--memory-budget-bytes={400 * MIB}"])
        member.running.wait_logged(TOO_LITTLE)
        with pytest.raises(RuntimeError, match="--memory-budget-bytes must be 0 or at least 16777216"):
            member.restart(flags=["--memory-budget-bytes=512"])
