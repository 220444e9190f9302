"""The real etcdutl 3.5.1 judges ours, and etcdctl's offline commands: the same lines on copies of the same files.

Help pages are compared by their layout: names, flags, defaults. Ours has the commands and flags of later versions, some
of its own for archives, and says when a restore makes a cluster of one member. What is not compared: the stack that
3.5.1 prints into a log line,
and its panics beyond the exit code.
"""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.support.command_lines.etcdutl import DEFRAGS, REFUSED, RESTORES, STATUS, WORDS
from tests.support.harness import EtcdProcess, clean_environment, start_etcd
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

OURS: Final = (sys.executable, "-m", "etcdkit.cli.etcdutl.main")
OURS_CTL: Final = (sys.executable, "-m", "etcdkit.cli.etcdctl.main")

# Of the later 3.5, and ours.
NEWER_FLAGS: Final = (
    b"accept-loss|apply-uncertain|bump-revision|from-wal-dir|history|mark-compacted|initial-memory-map-size|timeout"
)


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A folder with a saved snapshot, spoilt copies of it, and the data directory of a stopped etcd."""
    folder = tmp_path_factory.mktemp("files")
    with start_etcd(folder, binary=reference_binary("etcd"), name="data") as server:
        fill(server, folder)
    (folder / "data.etcd").rename(folder / "data")
    (folder / "data.log").unlink()
    saved = (folder / "saved.db").read_bytes()
    (folder / "no-hash.db").write_bytes(saved[:-32])
    (folder / "short.db").write_bytes(saved[:5000])
    (folder / "tiny.db").write_bytes(saved[:100])
    (folder / "bad-hash.db").write_bytes(saved[:-1] + bytes([saved[-1] ^ 1]))
    (folder / "empty.etcd").mkdir()
    yield folder


def fill(server: EtcdProcess, folder: Path) -> None:
    for arguments in (
        *(["put", f"key-{number}", "v" * 3000] for number in range(20)),
        ["del", "key-1", "key-9"],
        ["lease", "grant", "10000"],
        ["snapshot", "save", str(folder / "saved.db")],
        # Two thirds of the file are free afterwards.
        ["compaction", "22"],
    ):
        subprocess.run(
            [str(reference_binary("etcdctl")), f"--endpoints={server.endpoint}", *arguments],
            check=True,
            capture_output=True,
            env=clean_environment(),
        )


class Outcome:
    """What a run left behind: exit code, the two outputs, and the files."""

    def __init__(self, done: subprocess.CompletedProcess[bytes], folder: Path) -> None:
        self.seen = (done.returncode, level(done.stdout), level(done.stderr))
        self.folder = folder

    def files(self) -> list[str]:
        return sorted(path.relative_to(self.folder).as_posix() for path in self.folder.rglob("*") if path.is_file())


def level(output: bytes) -> bytes:
    output = re.sub(rb"(?m)^\d{4}-\d\d-\d\dT[0-9:]+(Z|[+-][0-9:]+)\t", b"TIME\t", output)
    output = re.sub(rb"(?m)^--(at|revision|timeout)\n", b"", output)  # Not of 3.5, in a list of flags to complete.
    output = re.sub(rb', "stack": "[^"]*"', b"", output)
    # Ours bumps by default, and derives the cluster ID also from the content.
    output = re.sub(rb"(?m)^.*\t(bumping latest revision|marking revision compacted)\t.*\n", b"", output)
    output = re.sub(rb"(?m)^Note: this restore has no --initial-cluster.*\n", b"", output)
    output = re.sub(rb'"cluster-id": "\w+"', b'"cluster-id": ID', output)
    output = re.sub(rb'"took": [0-9.e-]+', b'"took": TOOK', output)
    output = re.sub(rb"\b3\.5\.(1|37)\b", b"VERSION", output)
    output = re.sub(rb"(?s)\A(?!Error).*?\n\n(?=Usage:\n)", b"", output)  # Our help begins with the command's rules.
    return re.sub(rb"(?s)Usage:\n.*", lambda page: level_help(page[0]), output)


def level_help(page: bytes) -> bytes:
    """Keep names, flags and defaults of a help page, not its sentences."""
    kept = []
    for line in page.split(b"\n"):
        if re.match(
            rb"  (completion|check|hashkv|inspect|migrate|export-data-dir|save|verify|ls|get|diff|usage) "
            rb"|      --(at|revision|%b) " % NEWER_FLAGS,
            line,
        ):
            continue
        flag = re.match(rb"  (-\w, |    )--\S+( string)? +", line)
        command = re.match(rb"  [a-z]+ +(?=[A-Z[])", line)
        default = re.search(rb' \(default ("[^"]*"|true)\)$', line)
        kept.append((flag or command or [line])[0].rstrip() + (default[0] if default else b""))
    return b"\n".join(kept)


def run(command: Sequence[str], line: str, files: Path, folder: Path) -> Outcome:
    """Run one line in a copy of the files."""
    # The log is 64 MB of zeros for the most part, and no command reads it.
    shutil.copytree(files, folder, ignore=shutil.ignore_patterns("*.wal"))
    done = subprocess.run(
        [*command, *line.split()],
        capture_output=True,
        cwd=folder,
        env=clean_environment(),
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    return Outcome(done, folder)


def both(line: str, files: Path, tmp_path: Path, *, tool: str = "etcdutl") -> tuple[Outcome, Outcome]:
    ours = OURS if tool == "etcdutl" else OURS_CTL
    theirs = [str(reference_binary(tool))]
    return run(theirs, line, files, tmp_path / "theirs"), run(ours, line, files, tmp_path / "ours")


@pytest.mark.sample
@pytest.mark.parametrize("line", WORDS + STATUS)
def test_words_are_understood_and_files_described_alike(line: str, files: Path, tmp_path: Path) -> None:
    expected, actual = both(line, files, tmp_path)
    assert expected.seen == actual.seen


@pytest.mark.sample
@pytest.mark.parametrize("tool", ["etcdutl", "etcdctl"])
@pytest.mark.parametrize("line", RESTORES)
def test_a_restore_says_and_makes_the_same(line: str, tool: str, files: Path, tmp_path: Path) -> None:
    expected, actual = both(line, files, tmp_path, tool=tool)
    assert expected.seen == actual.seen
    assert expected.seen[0] == 0
    assert expected.files() == [name for name in actual.files() if not name.endswith("snap/restore.json")]


@pytest.mark.parametrize("line", REFUSED)
def test_a_restore_is_refused_alike_and_leaves_nothing(line: str, files: Path, tmp_path: Path) -> None:
    expected, actual = both(line, files, tmp_path)
    # Go names the pairs in the order of a map, another each time.
    named = re.compile(rb"--initial-cluster has (\S+)")
    theirs, ours = (
        named.sub(lambda found: b",".join(sorted(found[1].split(b","))), side.seen[2]) for side in (expected, actual)
    )
    assert (expected.seen[:2], theirs) == (actual.seen[:2], ours)
    assert not (actual.folder / "new").exists()


@pytest.mark.parametrize(
    ("line", "panic"),
    [
        # Only the log line is certain. After it, two goroutines race to print different panics.
        ("defrag --data-dir=nonexistent", b"\tpanic\tbackend/backend.go:182\tfailed to open database"),
        ("snapshot restore short.db --data-dir=x --skip-hash-check", b"panic: failed to open database"),
    ],
    ids=["defrag", "restore"],
)
def test_where_the_real_one_panics_ours_says_why_with_the_same_code(
    line: str, panic: bytes, files: Path, tmp_path: Path
) -> None:
    expected, actual = both(line, files, tmp_path)
    assert expected.seen[0] == actual.seen[0] == 2
    assert panic in expected.seen[2]
    assert b"Error: failed to open database: " in actual.seen[2]


@pytest.mark.parametrize("line", DEFRAGS)
def test_a_bolt_file_is_defragmented_alike(line: str, files: Path, tmp_path: Path) -> None:
    expected, actual = both(line, files, tmp_path)
    # How full pages get is the writer's own affair.
    theirs, ours = (
        re.sub(rb'("[a-z-]*size[a-z-]*": )("[^"]*"|-?\d+)', rb"\1SIZE", out.seen[2]) for out in (expected, actual)
    )
    assert (expected.seen[:2], theirs) == (actual.seen[:2], ours)
    before = (files / "data/member/snap/db").stat().st_size
    assert (actual.folder / "data/member/snap/db").stat().st_size < before / 2
    assert describe(expected) == describe(actual)
    assert expected.files() == actual.files()


def describe(outcome: Outcome) -> bytes:
    """Return hash, revision and keys, as the real etcdutl sees them."""
    done = subprocess.run(
        [str(reference_binary("etcdutl")), "snapshot", "status", str(outcome.folder / "data/member/snap/db")],
        capture_output=True,
        check=True,
    )
    return done.stdout.rpartition(b",")[0]


def test_defragmentation_waits_for_a_running_member(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as server:
        process = subprocess.Popen(
            [*OURS, "defrag", f"--data-dir={server.data_dir}"], stderr=subprocess.PIPE, env=clean_environment()
        )
        assert process.stderr is not None
        first = process.stderr.readline()
        server.stop()
        rest = process.communicate(timeout=PATIENCE_SECONDS)[1]

    # The text of 3.5.1, which nothing else here makes it say.
    assert (
        first
        == (
            f'waiting for etcd to close and release its lock on "{server.data_dir}/member/snap/db". '
            "To defrag a running etcd instance, omit --data-dir.\n"
        ).encode()
    )
    assert process.returncode == 0 and b"finished defragmenting directory" in rest
