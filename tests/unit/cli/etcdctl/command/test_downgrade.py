"""etcdctl downgrade: what is asked with which words, and which words are refused before anybody is asked."""

from pathlib import Path

import pytest

from tests.support.etcdctl import ctl
from tests.support.harness import start_etcd
from tests.support.ours import ours_binary


def downgrade(endpoint: str, *words: str) -> tuple[int, str, str]:
    done = ctl(endpoint, "downgrade", *words)
    return done.returncode, done.stdout, done.stderr.splitlines()[-1] if done.stderr else ""


def test_wrong_words_go_nowhere() -> None:
    nobody = "127.0.0.1:1"
    assert downgrade(nobody, "validate") == (128, "", "Error: TARGET_VERSION not provided")
    assert downgrade(nobody, "enable", "3.4", "3.3") == (128, "", "Error: too many arguments")
    assert downgrade(nobody, "validate", "") == (128, "", "Error: target version not provided")


@pytest.mark.slow
def test_from_allowing_to_ending(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as server:
        assert downgrade(server.endpoint, "enable", "3.4") == (
            0,
            "Downgrade enable success, cluster version 3.5.0\n",
            "",
        )
        refused = "Error: etcdserver: cluster has a downgrade job in progress"
        assert downgrade(server.endpoint, "validate", "3.4") == (1, "", refused)
        assert downgrade(server.endpoint, "cancel") == (0, "Downgrade cancel success, cluster version 3.5.0\n", "")
        assert downgrade(server.endpoint, "cancel") == (1, "", "Error: etcdserver: no inflight downgrade job")
        assert downgrade(server.endpoint, "validate", "3.4") == (
            0,
            "Downgrade validate success, cluster version 3.5.0\n",
            "",
        )
