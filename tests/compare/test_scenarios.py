"""One scenario of each kind on the checkout: the probes see a loss, and see none where there is none."""

import asyncio
import multiprocessing
from concurrent.futures import ProcessPoolExecutor

import pytest

from tests.compare.cluster import Trial
from tests.compare.probes import STALLED
from tests.compare.rounds import run_trial
from tests.compare.scenarios import SCENARIOS
from tests.compare.verdict import NEVER
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)


def play(name, folder):
    trial = Trial(ours_binary("etcd").parent, folder, folder / "trial", PATIENCE_SECONDS)
    return asyncio.run(run_trial(SCENARIOS[name], trial))


@pytest.mark.full
@pytest.mark.parametrize(
    ("name", "harms"),
    [
        ("leader/killed/links-50ms", set()),
        ("directory/old/all/stays", {"during: writes from before the fault are missing"}),
        pytest.param("maintenance/snapshot+hash/little-room", set(), marks=pytest.mark.needs("namespaces")),
    ],
)
def test_a_scenario_reports_what_happened(tmp_path, name, harms):
    # The launcher of the members ends with the process that started it.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        outcome = pool.submit(play, name, tmp_path).result()

    assert outcome.error in ("", STALLED)
    assert outcome.harms == harms
    assert max(outcome.waits.values()) < NEVER
