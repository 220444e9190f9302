"""doctor and a rolling defragmentation wait for a member that advances slowly, and give up one that does not."""

import asyncio
from types import SimpleNamespace

import pytest

from etcdkit import Client, admin
from etcdkit.admin import rolling_defrag
from etcdkit.admin.access import ClientAccess
from etcdkit.admin.doctor import diagnosis, probes
from etcdkit.admin.doctor.facts import ClusterFacts, MemberFacts
from etcdkit.admin.doctor.survey import HASH_STEPS_METRIC, Survey
from etcdkit.admin.member_metrics import NoMetrics, fetch_metrics, parse_metrics
from etcdkit.base.errors import DEADLINE_EXCEEDED, UNAVAILABLE, EtcdError
from etcdkit.cli.etcdctl.main import run
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.testing import EtcdServer
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.unit.virtual_time import run_virtually

pytestmark = pytest.mark.medium

HOUR = 3600
TIMEOUT_SECONDS = 5.0


@pytest.mark.parametrize(
    ("hangs_at", "cut_at", "limits_hashes", "expected_seconds"),
    [
        (2 * HOUR, None, False, HOUR),
        (100, None, False, 105),
        (None, None, False, 5),
        (2 * HOUR, None, True, 5),
        (2 * HOUR, 60, False, 65),
    ],
    ids=["slow", "hanging", "no metrics", "a given timeout", "a proxy cuts the call"],
)
def test_doctor_waits_for_a_hash_that_advances(monkeypatch, hangs_at, cut_at, limits_hashes, expected_seconds):
    async def hash_kv(revision):
        await asyncio.sleep(TIMEOUT_SECONDS)
        raise EtcdError("context deadline exceeded", DEADLINE_EXCEEDED)

    async def call(target, request, timeout):
        assert timeout is None and not target.repeatable
        await asyncio.sleep(cut_at or HOUR)
        if cut_at:
            raise EtcdError("error reading from server: EOF", UNAVAILABLE)
        return rpc.HashKVResponse(hash=9, hash_revision=1)

    def read_metrics(*arguments):
        if hangs_at is None:
            raise NoMetrics
        return {HASH_STEPS_METRIC: {"": min(asyncio.get_running_loop().time(), hangs_at)}}, None

    monkeypatch.setattr(probes, "read_metrics", read_metrics)
    client = SimpleNamespace(call=call, maintenance=SimpleNamespace(hash_kv=hash_kv))
    access = SimpleNamespace(
        command_seconds=TIMEOUT_SECONDS, ssl_context=lambda: None, make_async_client=lambda *_, **__: client
    )
    member = MemberFacts(member=rpc.Member(), status=rpc.StatusResponse())
    facts = ClusterFacts(now=0, endpoints=[], flags={}, checks=["hashes"], members=[member])

    _, seconds = run_virtually(Survey(access, facts, limits_hashes=limits_hashes)._read_hashes())

    assert seconds == pytest.approx(expected_seconds, abs=2)
    assert (member.hash is not None) == (not facts.unchecked) == (expected_seconds == HOUR)


@pytest.mark.parametrize("is_given", [False, True])
def test_only_a_given_timeout_limits_the_hashes_of_doctor(monkeypatch, is_given):
    class Surveyed(BaseException):
        pass

    def survey(access, facts, *, limits_hashes):
        assert limits_hashes == is_given
        raise Surveyed

    monkeypatch.setattr(diagnosis, "Survey", survey)
    with Client("127.0.0.1:1", **({"timeout": 5} if is_given else {})) as client, pytest.raises(Surveyed):
        admin.diagnose(client)
    with pytest.raises(Surveyed):
        run(["doctor", "--endpoints=127.0.0.1:1", *["--command-timeout=5s"] * is_given])


@pytest.mark.parametrize(
    ("each_seconds", "hangs_at", "ends_at", "expected_seconds"),
    [(HOUR, HOUR, HOUR, HOUR), (HOUR, 900, HOUR, 1020), (300, HOUR, HOUR, 720)],
    ids=["slow", "hanging", "one after the other"],
)
def test_min_free_waits_for_a_compaction_that_advances(monkeypatch, each_seconds, hangs_at, ends_at, expected_seconds):
    now, warnings = 0.0, []

    def sleep(seconds):
        nonlocal now
        now += seconds

    def find_compaction(access, endpoint):
        counts = rolling_defrag.CompactionCounts(steps=min(now, hangs_at), finished=7 + now // each_seconds)
        return counts if now < ends_at else None

    monkeypatch.setattr(rolling_defrag, "time", SimpleNamespace(monotonic=lambda: now, sleep=sleep))
    monkeypatch.setattr(rolling_defrag, "_find_compaction", find_compaction)

    rolling_defrag._wait_for_compaction(None, "member", SimpleNamespace(warn=warnings.append))

    assert now == pytest.approx(expected_seconds, abs=1) and bool(warnings) == (expected_seconds < ends_at)


def test_the_metrics_of_a_member_show_its_progress():
    flags = ["--experimental-compaction-batch-limit=4", "--experimental-compaction-sleep-interval=1h"]
    with EtcdServer(flags=flags) as server, server.client(timeout=PATIENCE_SECONDS) as client:
        access, revisions = ClientAccess(client), [client.put("key", "value") for _ in range(20)]
        client.maintenance.hash_kv()
        metrics = parse_metrics(fetch_metrics(server.endpoint, None, seconds=PATIENCE_SECONDS).body)
        assert metrics[HASH_STEPS_METRIC][""] > 0

        client.maintenance.compact(revisions[1], physical=True)
        assert rolling_defrag._find_compaction(access, server.endpoint) is None
        client.maintenance.compact(revisions[-1])
        wait_until(lambda: rolling_defrag._find_compaction(access, server.endpoint).steps, "a step")
        assert rolling_defrag._find_compaction(access, server.endpoint).finished == 1
