"""etcdctl lock: arguments. Locks beside the real etcdctl: tests/compat/etcdctl/test_etcdctl_lock_real.py."""

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.main import run


def test_a_lock_needs_a_name() -> None:
    with pytest.raises(Exit, match="lock takes a lock name argument and an optional command to execute") as caught:
        run(["lock", "--ttl=5"])
    assert caught.value.code == BAD_ARGS
