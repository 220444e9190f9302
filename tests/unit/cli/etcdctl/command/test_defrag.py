"""Flags of a defragmentation that do not fit together; with members: test_rolling_defrag_real.py."""

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.main import run


@pytest.mark.parametrize(
    "words",
    [
        ["--rolling"],
        ["--cluster", "--disarm"],
        ["--cluster", "--min-free=1%"],
        ["--cluster", "--rolling", "--data-dir=x"],
        ["--cluster", "--rolling", "--min-free=x"],
    ],
)
def test_flags_without_effect_are_refused(words: list[str]) -> None:
    with pytest.raises(Exit) as raised:
        run(["defrag", *words])
    assert raised.value.code == BAD_ARGS
