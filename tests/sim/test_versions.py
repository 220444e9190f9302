"""The seeds with upgrades and downgrades change the version, and show a bug in its rule."""

from __future__ import annotations

from etcdkit.server.membership import cluster_version
from etcdkit.sim.run import run_seed
from etcdkit.sim.settings import VERSIONS_DIGIT
from etcdkit.state.members.versions import parse_version

SEEDS = range(VERSIONS_DIGIT, 1000, 10)


def test_a_cluster_goes_through_several_versions():
    outcome = next(outcome for outcome in map(run_seed, SEEDS) if outcome.counts.get("version", 0) > 3)

    assert outcome.fault == ""


def test_a_leader_that_overlooks_older_members_is_found(monkeypatch):
    monkeypatch.setattr(cluster_version, "decide_version", lambda versions, local, log: parse_version(local))

    assert any("lower than determined cluster version" in run_seed(seed).fault for seed in SEEDS)
