"""etcdctl 3.4 of Debian on a cluster of ours: given URLs, it names them as the :authority of its calls."""

from pathlib import Path

import pytest

from tests.clients.running import run_program
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import UNPACKED, need
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)


def find_etcdctl() -> Path | None:
    """Return Debian's: the one on the path is another."""
    found = UNPACKED / "etcdctl"
    return found if found.exists() else None


def test_commands_for_the_whole_cluster(tmp_path: Path) -> None:
    program = need("etcd34", find_etcdctl)
    with start_etcd_cluster(tmp_path, 3, binaries=[ours_binary("etcd")] * 3, steady=True) as cluster:
        urls = [member.client_url for member in cluster.members]

        def rows(*arguments: str) -> list[list[str]]:
            patience = [f"--{what}-timeout={PATIENCE_SECONDS}s" for what in ("command", "dial")]
            lines = run_program([str(program), f"--endpoints={','.join(urls)}", *patience, *arguments])
            return [line.split(", ") for line in sorted(lines)]

        def moves_leader() -> bool:
            follower = next(row[1] for row in rows("endpoint", "status") if row[4] == "false")
            try:
                return rows("move-leader", follower)[0][0].startswith("Leadership transferred from")
            except RuntimeError as error:
                if "no leader endpoint given" not in str(error):
                    raise
                return False  # An election came between.

        assert rows("put", "key", "value") == [["OK"]]
        assert [row[0] for row in rows("endpoint", "status", "--cluster")] == sorted(urls)
        assert [row[0] for row in rows("endpoint", "hashkv")] == sorted(urls)
        assert len(rows("defrag", "--cluster")) == 3
        wait_until(moves_leader, "the leader gives way")
