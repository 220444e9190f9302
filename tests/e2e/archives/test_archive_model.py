"""Archives against a model: random writes, changes of access, reused lease ids, compactions, crashes, full disks.

The cluster is also restored, and loses its data. Every restore gives the keys, users and roles that the cluster had at
that revision, or is refused; and the last good archive of each history stays. `make step ARGS=backup-model` runs 200
seeds. A seed fixes the steps, but not how they overlap with the archiver.
"""

import os

import pytest

from tests.e2e.archives.run import Run
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

SEEDS = int(os.environ.get("ETCDKIT_ARCHIVE_SEEDS", "6"))
STEPS = 12
# The other seeds use Go's etcd: its starts and snapshots take far less CPU, and the archiver is the same.
OURS_EVERY = 10


@pytest.mark.parametrize("seed", range(SEEDS))
def test_restores_equal_the_model(seed, tmp_path):
    is_ours = seed < 2 or seed % OURS_EVERY == 0
    Run(seed, tmp_path, "" if is_ours else str(reference_binary("etcd"))).play(STEPS)
