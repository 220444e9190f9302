"""The steps of the release gate, each in a short and a long form.

Rules
  * The short forms together must fit into two hours on two cores. Each keeps every kind of fault, and the verdict.
  * A form is added to the command. In both, a word such as NAME=value sets a variable.
  * Steps start in this order, as soon as their cores are free. Those that measure time come first, and so run beside
    each other, not beside a compiler.
"""

import math
from typing import Final, NamedTuple

# It measures times that any other process would disturb.
ALONE: Final = math.inf
# It only computes, and has no timeout. So it runs at the lowest priority, in the time that other steps leave unused.
SPARE: Final = 0.0


class Step(NamedTuple):
    command: str
    cores: float  # that it keeps busy, with a margin if its verdict depends on time
    short: str | None = ""  # None: only the long gate has this step
    long: str = ""
    needs: str = ""  # arguments of tools/clients.sh
    files: str = ""  # test files for its command. With --beside-gate, pytest leaves them out


PYTEST: Final = ".venv/bin/python -m pytest -rfEs"
UPSTREAMS: Final = "etcd-3.5.37 etcd-3.6.18 etcd-3.7.5"
COMPARED: Final = (
    "killed/links-600ms paused/disks-250ms cut-off/no-delay frozen/disks-600ms links/3-members "
    "absent/one/stays old/two/returns corrupt-store/all/stays corrupt-restored-store/one/stays corrupt-wal/two/returns "
    "compaction+defragmentation/little-room snapshot+hash/little-room scrub+catch-up/much-room"
)
PROGRAM_FAULTS: Final = "patroni-v3/catch-up patroni-v2/partition jetcd/lost-quorum go/rolling-restart node/partition"
DEPLOYED: Final = "test_image or offsite or member_of_the_manual or a_lost_volume"


def soak(form: str, *, short: str | None, long: str, needs: str = "") -> Step:
    """A soak lasts until it has done each kind of routine work, also if its minutes are over."""
    return Step(
        f"ETCDKIT_SOAK_FORM={form} {PYTEST} -s",
        cores=1,
        short=short and f"ETCDKIT_SOAK_MINUTES={short}",
        long=f"ETCDKIT_SOAK_MINUTES={long}",
        needs=f"etcd-3.7.5 {needs}",
        files="tests/soak/test_soak.py",
    )


STEPS: Final = {
    "attacks": Step("make attacks", ALONE, short="SECONDS=4", long="SECONDS=30"),
    "storms": Step(".venv/bin/python -m benchmarks --only storm --server ours --check", ALONE, needs="benchmark"),
    "neighbours-half-core": Step(
        "make neighbours", ALONE, short="ARGS='--half-core mixed'", long="ARGS=--half-core", needs="etcd-3.7.5"
    ),
    "busy-catch-up": Step(f"ETCDKIT_RIVALS=10 {PYTEST} -s", ALONE, files="tests/e2e/clusters/test_busy_catch_up.py"),
    # With fewer seeds, a rare state that none reaches would not fail the run.
    "sim": Step("make sim SEEDS=2000", SPARE),
    "models": Step("make models", SPARE, needs="spin"),
    "neighbours": Step(
        "make neighbours", 2, short="ARGS='mixed history pause'", long="ARGS='--seconds 30'", needs="etcd-3.7.5"
    ),
    "sizes": Step("make sizes", 2, short="ARGS='-k \"small or medium\"'"),
    "large-cluster": Step(
        f"{PYTEST} -s",
        cores=2,
        short="ETCDKIT_LARGE_CLUSTER_GB=0.5",
        long="ETCDKIT_LARGE_CLUSTER_GB=16",
        files="tests/soak/test_large_cluster.py",
    ),
    "kubernetes": Step("make kubernetes", 2),
    "kubernetes-slow-list": Step("make kubernetes ARGS=--slow-list", 2),
    "program-faults": Step(
        "make program-faults",
        cores=2,
        short=f"ARGS='--jobs=5 {PROGRAM_FAULTS}'",
        needs="etcd-3.5.37 etcd-3.7.5 postgresql java node",
    ),
    "robustness": Step("make robustness", 1.5, long="COUNT=3", needs="etcd-3.6.18 etcd-3.7.5"),
    "soak": soak("ours", short=None, long="20"),
    "soak-tight": soak("tight", short="4", long="60"),
    "soak-upgrade": soak("upgrade", short="4", long="20", needs="release"),
    "soak-upstream": soak("upstream", short="4", long="20", needs="etcd-3.5.37"),
    "client-campaign": Step(
        f"ETCDKIT_CLIENT_ROUNDS=6 {PYTEST}",
        cores=1,
        long="ETCDKIT_ALL_SETTINGS=1",
        needs="etcd-3.5.37 etcd-3.7.5 haproxy nginx",
        files=" ".join(f"tests/e2e/client/test_{name}_campaign.py" for name in ("client", "service", "readme")),
    ),
    "compare": Step("make compare", 1, short=f"ARGS='--jobs=2 {COMPARED}'", long="ARGS=--jobs=2", needs="release"),
    "unhealthy": Step(
        f"ETCDKIT_ALL_STATES=1 {PYTEST} --numprocesses=4",
        cores=1,
        short="-k 'not 3.5-plain and not 3.5-password'",
        needs="etcd-3.5.37 etcd-3.7.5",
        files="tests/compat/unhealthy/test_unhealthy_real.py",
    ),
    # The rest can bear a busy machine.
    "deploy-test": Step("make deploy-test", 1, short=f"ARGS='-k \"{DEPLOYED}\"'", needs="helm"),
    "kubernetes-storage": Step("make kubernetes-storage", 1),
    "slow-store": Step(f"ETCDKIT_SLOW_STORE=1 {PYTEST} --numprocesses=6", 0.5, files="tests/soak/test_slow_store.py"),
    "soak-unattended": Step(
        f"{PYTEST} -s",
        cores=0.5,
        short="ETCDKIT_SOAK_MINUTES=3",
        long="ETCDKIT_SOAK_MINUTES=60",
        files="tests/soak/test_unattended.py",
    ),
    "power": Step("make power", 1, short="ARGS='--cuts 10 --sample 2'"),
    "campaign": Step(
        PYTEST,
        cores=1,
        short="ETCDKIT_CLUSTER_ROUNDS=14",
        long="ETCDKIT_CLUSTER_ROUNDS=200",
        needs=f"{UPSTREAMS} release",
        files="tests/e2e/clusters/test_cluster_campaign.py",
    ),
    "damage-cluster": Step(
        f"{PYTEST} -s",
        cores=1,
        short="ETCDKIT_DAMAGE_TRIALS=15",
        long="ETCDKIT_DAMAGE_TRIALS=200",
        files="tests/e2e/recovery/test_cluster_damage.py",
    ),
    "damage": Step(
        f"{PYTEST} -s",
        cores=1,
        short="ETCDKIT_DAMAGE_TRIALS=100",
        long="ETCDKIT_DAMAGE_TRIALS=1000",
        files="tests/e2e/recovery/test_store_damage.py",
    ),
    "repair-model": Step(
        f"{PYTEST} -s",
        cores=1,
        short="ETCDKIT_MODEL_FAULTS=1 ETCDKIT_MODEL_PATHS=8",
        long="ETCDKIT_MODEL_FAULTS=2 ETCDKIT_MODEL_PATHS=20",
        files="tests/unit/server/datadir/test_repair_model.py tests/e2e/recovery/test_repair_paths.py",
    ),
    "rescue-model": Step(
        PYTEST,
        cores=1,
        short="ETCDKIT_RESCUE_SEEDS=50",
        long="ETCDKIT_RESCUE_SEEDS=200",
        files="tests/model/test_rescue_against_model.py",
    ),
    "backup-model": Step(
        PYTEST,
        cores=1,
        short="ETCDKIT_ARCHIVE_SEEDS=15",
        long="ETCDKIT_ARCHIVE_SEEDS=200",
        files="tests/e2e/archives/test_archive_model.py",
    ),
    "round-trip": Step(
        PYTEST,
        cores=1,
        short="ETCDKIT_ROUND_TRIP_KEYS=10000 ETCDKIT_ROUND_TRIP_KILLS=3",
        long="ETCDKIT_ROUND_TRIP_KEYS=100000 ETCDKIT_ROUND_TRIP_KILLS=20 ETCDKIT_POINT_IN_TIME=1",
        needs=UPSTREAMS,
        files="tests/compat/storage/test_round_trip_real.py tests/compat/storage/test_point_in_time_real.py",
    ),
    "crash": Step(f"ETCDKIT_CRASH_ROUNDS=100 {PYTEST}", 1, files="tests/e2e/disk/test_crash.py"),
    "check": Step("make check", 1),
    "test-lowest": Step("make test-lowest", 2),
    "test": Step("make test ARGS=--beside-gate", 3, needs="rest"),
    "test-rest": Step(
        "make test-rest",
        cores=4,
        short="ARGS='--full --beside-gate --ignore=tests/unit/benchmarks --ignore=tests/compare'",
        long="ARGS='--full --beside-gate'",
        needs="rest benchmark",
    ),
}
