"""Commands that only etcd 3.6 has: a real 3.6 judges ours, and starts on what ours migrated.

`make newer` builds it and runs these tests; without it they are skipped.
"""

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.request import urlopen

import pytest

from tests.support.harness import clean_environment, start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)


def newer(program: str) -> Path:
    return go_etcd("3.6.18") / program


HASHES: Final = [
    "hashkv saved.db",
    "hashkv saved.db --rev 10",
    "hashkv saved.db --rev 3",
    "hashkv saved.db --rev 100",
    "hashkv saved.db -w json",
    "hashkv saved.db -w fields",
    "hashkv saved.db -w table",
    "hashkv saved.db -w protobuf",
    "hashkv nothing.db",
    "hashkv",
    "hashkv saved.db more",
]

MIGRATIONS: Final = [
    "migrate --data-dir=data.etcd --target-version=3.6",
    "migrate --data-dir=data.etcd --target-version=3.5",
    "migrate --data-dir=data.etcd --target-version=3.4",
    "migrate --data-dir=data.etcd --target-version=3.7",
    "migrate --data-dir=data.etcd --target-version=3.8",
    "migrate --data-dir=data.etcd --target-version=3.8 --force",
    "migrate --data-dir=data.etcd --target-version=3.6.0",
    "migrate --data-dir=data.etcd --target-version=x",
    "migrate --data-dir=nothing --target-version=3.6",
    "migrate --data-dir=data.etcd",
    "migrate --target-version=3.6",
    "migrate",
]


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A snapshot file, and the data directory of a stopped etcd 3.5 that has written a `.snap`."""
    folder = tmp_path_factory.mktemp("files")
    with start_etcd(folder, binary=reference_binary("etcd"), name="data", flags=("--snapshot-count=5",)) as server:
        for number in range(25):
            run(reference_binary("etcdctl"), f"--endpoints={server.endpoint} put key{number % 7} {number}", folder)
        run(reference_binary("etcdctl"), f"--endpoints={server.endpoint} compaction 5", folder)
        run(reference_binary("etcdctl"), f"--endpoints={server.endpoint} snapshot save saved.db", folder)
    return folder


@pytest.fixture
def copy(files: Path, tmp_path: Path) -> Iterator[Path]:
    yield Path(shutil.copytree(files, tmp_path / "copy"))


def run(program: Path, line: str, folder: Path) -> tuple[int, str, str]:
    done = subprocess.run(
        [program, *line.split()], cwd=folder, capture_output=True, text=True, env=clean_environment(), check=False
    )
    return done.returncode, done.stdout, level(done.stderr)


def level(text: str) -> str:
    """Mask times and places in the source; leave out what bbolt says, and help pages, which are ours."""
    text = re.sub(r"(?m)^\S+\t\w+\tbbolt\t.*\n", "", text)
    text = re.sub(r"(?m)^\S+\t(\w+)\t\S+\.go:\d+\t", r"TIME\t\1\t", text)
    return re.sub(r"(?s)Usage:\n.*?\n\n(?=Error: )", "USAGE\n", text)


@pytest.mark.parametrize("line", HASHES)
def test_hashes_are_told_alike(line: str, copy: Path) -> None:
    assert run(ours_binary("etcdutl"), line, copy) == run(newer("etcdutl"), line, copy)


@pytest.mark.parametrize("line", MIGRATIONS)
def test_a_migration_says_the_same(line: str, copy: Path, tmp_path: Path) -> None:
    other = Path(shutil.copytree(copy, tmp_path / "other"))
    judge = go_etcd("3.7.5") / "etcdutl" if re.search(r"=3\.[78]", line) else newer("etcdutl")

    assert run(ours_binary("etcdutl"), line, copy) == run(judge, line, other)


def test_a_migrated_member_goes_on_in_3_6_and_the_way_back_is_judged_alike(copy: Path, tmp_path: Path) -> None:
    assert run(ours_binary("etcdutl"), "migrate --data-dir=data.etcd --target-version=3.6", copy)[0] == 0
    with start_etcd(copy, name="data", binary=newer("etcd")) as server:
        code, out, _ = run(newer("etcdctl"), f"--endpoints={server.endpoint} endpoint hashkv", copy)
    assert code == 0
    other = Path(shutil.copytree(copy, tmp_path / "other"))
    back = "migrate --data-dir=data.etcd --target-version=3.5"
    assert run(ours_binary("etcdutl"), back, copy) == run(newer("etcdutl"), back, other)

    of_file = run(ours_binary("etcdutl"), "hashkv saved.db", copy)[1]
    assert out.split(", ")[1] == of_file.split(",")[0]


# In this order, because each depends on those before it.
DOWNGRADES: Final = [
    "downgrade validate 3.5",
    "downgrade validate 3.5.0",
    "downgrade validate 3.4",
    "downgrade validate x",
    "downgrade validate",
    "downgrade cancel",
    "downgrade enable 3.5",
    "downgrade enable 3.5",
    "downgrade validate 3.5",
    "downgrade cancel",
    "downgrade enable",
]


def cluster_version(server):
    with urlopen(f"{server.client_url}/version") as response:
        return json.load(response)["etcdcluster"]


def test_a_downgrade_is_prepared_alike(tmp_path: Path) -> None:
    def answers(program: Path, name: str) -> list[tuple[int, str, str]]:
        """Return exit code, output and error of each line on a new cluster, without the log lines of retries."""
        with start_etcd(tmp_path, name=name, binary=newer("etcd")) as server:
            found = []
            for line in DOWNGRADES:
                found.append(run(program, f"--endpoints={server.endpoint} {line}", tmp_path))
                if line == "downgrade enable 3.5":  # within seconds the cluster version falls, and answers change
                    wait_until(lambda: cluster_version(server) == "3.5.0", "the lower cluster version")
        return [(code, out, re.sub(r"(?m)^\{.*\n", "", error)) for code, out, error in found]

    assert answers(ours_binary("etcdctl"), "ours") == answers(newer("etcdctl"), "theirs")


COMPLETIONS: Final = [
    *(["me"], ["member", ""], ["member", "a"], ["user", "gr"], ["endpoint", ""], ["downgrade", ""], ["completion", ""]),
    *(["get", "--pre"], ["endpoint", "status", "--clu"], ["put", "--l"], ["get", "x"], ["get", "-w"], ["nothing", ""]),
]


@pytest.mark.parametrize("words", COMPLETIONS, ids=" ".join)
def test_the_tab_key_offers_the_same(words: list[str], tmp_path: Path) -> None:
    """The scripts of `completion` are our own, but ask the program in the same way."""
    theirs, ours = (
        subprocess.run([program, "__completeNoDesc", *words], capture_output=True, env=clean_environment()).stdout
        for program in (newer("etcdctl"), ours_binary("etcdctl"))
    )
    assert ours == theirs
