"""etcdctl elect: arguments. Elections beside the real etcdctl: tests/compat/etcdctl/test_etcdctl_lock_real.py."""

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.main import run


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("elect", "elect takes one election name argument and an optional proposal argument"),
        ("elect a b c", "elect takes one election name argument and an optional proposal argument"),
        ("elect a", "no proposal argument but -l not set"),
        ("elect a b --listen", "proposal given but -l is set"),
    ],
)
def test_wrong_arguments_are_refused(line: str, text: str) -> None:
    with pytest.raises(Exit, match=text) as caught:
        run(line.split())
    assert caught.value.code == BAD_ARGS
