"""The seeds with upgrades and downgrades change the version, and show a bug in its rule."""

from dataclasses import replace

import pytest

from etcdkit.server.membership import cluster_version
from etcdkit.state.members.versions import parse_version
from sim.runs.cluster import Run, run_seed
from sim.settings import CRASH, VERSIONS_DIGIT
from tests.sim.scripted import CALM

pytestmark = pytest.mark.slow(order=4)


def test_a_cluster_goes_through_several_versions():
    """Ordinary seeds are too short for more than two or three steps."""
    settings = replace(CALM, founding_versions=("3.5",) * 3, troubles=(CRASH,), trouble_seconds=20.0, clients=1)
    settings = replace(settings, think_seconds=1.0, pre_vote=True, check_quorum=True, chaos_seconds=90.0)

    outcome = run_seed(0, settings=settings)

    assert outcome.fault == "" and outcome.counts["version"] > 3


def test_a_leader_that_overlooks_older_members_is_found(monkeypatch):
    monkeypatch.setattr(cluster_version, "decide_version", lambda versions, local, log: parse_version(local))
    runs = (Run(seed) for seed in range(VERSIONS_DIGIT, 2000, 10))
    mixed = (run for run in runs if len(set(run.settings.founding_versions)) > 1)

    assert any("lower than determined cluster version" in run.find_fault() for run in mixed)
