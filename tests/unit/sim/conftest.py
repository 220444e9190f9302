"""Ends the simulated clusters of each test."""

from collections.abc import Iterator

import pytest

from tests.unit.sim.worlds import CLUSTERS


@pytest.fixture(autouse=True)
def end_clusters() -> Iterator[None]:
    """Kill the members that still run: otherwise Python warns of tasks that never began."""
    yield
    for cluster in CLUSTERS:
        cluster.end()
    CLUSTERS.clear()
