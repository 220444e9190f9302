"""The programs of API 2's etcdctl."""

import pytest

from tests.support.machine import UNPACKED, need
from tests.support.ours import ours_binary


@pytest.fixture(scope="module")
def programs() -> dict[str, str]:
    """The two tools, by whose they are."""
    need("etcd34", lambda: UNPACKED / "etcd" if (UNPACKED / "etcd").exists() else None)
    return {"theirs": str(UNPACKED / "etcdctl"), "ours": str(ours_binary("etcdctl"))}
