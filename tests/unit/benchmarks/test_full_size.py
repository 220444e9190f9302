"""The Kubernetes store on real members, at a tiny scale."""

import subprocess
import sys
from types import SimpleNamespace

import pytest

from benchmarks.full_size import tables
from benchmarks.full_size.objects import LARGEST_SCALES, Scale, pod_key
from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.full_size.steps import REST, Step
from benchmarks.full_size.usage import Usage
from benchmarks.member import Contender
from benchmarks.runner import run_all
from benchmarks.scenario import Workbench
from etcdkit.pb.rpc_pb2 import NOSPACE, AlarmRequest

pytestmark = pytest.mark.slow(order=5)

TINY = Scale(name="tiny", pods=600, updates_per_second=30)


@pytest.mark.full
def test_every_step_has_its_figures(tmp_path):
    store = KubernetesStore(scale=TINY)

    run = run_all(Workbench(tmp_path), [store], 1, Contender.OURS)

    assert [result.failure for result in run.results if result.failure] == []
    assert all(result.median(Contender.OURS) > 0 and not result.samples[Contender.ETCD] for result in run.results)
    assert len(tables.steps_table(run, store).splitlines()) == 2 + len(store.rows)


def test_a_failed_step_costs_one_row_and_refused_updates_are_counted(tmp_path):
    def fill_up(deployment):
        member_id = deployment.leader.status().header.member_id
        alarm = AlarmRequest(action=AlarmRequest.ACTIVATE, memberID=member_id, alarm=NOSPACE)
        deployment.leader.call(b"/etcdserverpb.Maintenance/Alarm", alarm.SerializeToString())
        deployment.leader.is_serving()

    store = KubernetesStore(scale=TINY, steps=(Step("fill", "fill", fill_up, None), REST))

    filled, at_rest, _ = run_all(Workbench(tmp_path), [store], 1, Contender.OURS).results

    assert "database space exceeded" in filled.failure and filled.median(Contender.OURS) is None
    assert at_rest.failure is None and at_rest.failed(Contender.OURS) > 0


def test_a_store_that_cannot_fit_is_not_loaded(tmp_path):
    store = KubernetesStore(scale=Scale(name="huge", pods=10**12, updates_per_second=1), steps=(REST,))

    run = run_all(Workbench(tmp_path), [store], 1, Contender.OURS)

    assert run.results[0].failure.startswith("huge needs ") and not list(tmp_path.iterdir())


def test_keys_sort_by_their_numbers_at_the_largest_scales():
    keys = [pod_key(number) for number in sorted([0, 99, 100, 999_999, *(scale.pods for scale in LARGEST_SCALES)])]

    assert keys == sorted(keys)


def test_usage_includes_children_and_deleted_files(tmp_path):
    child = "held = b'x' * (100 << 20); print(flush=True); input()"
    parent = f"""
import subprocess, sys, tempfile, os
with tempfile.TemporaryFile(dir={str(tmp_path)!r}) as file:
    file.write(os.urandom(8 << 20))
    os.fsync(file.fileno())
    subprocess.run([sys.executable, "-c", {child!r}])
"""
    with subprocess.Popen([sys.executable, "-c", parent], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        with Usage([SimpleNamespace(process=process, data=tmp_path)]) as usage:
            process.communicate(b"\n")

    assert usage.anonymous_mib > 100 and usage.disk_mib >= 8
