import sys
import threading

import pytest

from etcdkit.base.host.large_stack import LEVELS_MAX, run_with_large_stack


def count(levels: int) -> int:
    return 0 if levels == 0 else 1 + count(levels - 1)


def test_deep_recursion() -> None:
    before = sys.getrecursionlimit(), threading.stack_size()
    with pytest.raises(RecursionError):
        count(LEVELS_MAX - 100)

    assert run_with_large_stack(lambda: count(LEVELS_MAX - 100)) == LEVELS_MAX - 100
    with pytest.raises(RecursionError):
        run_with_large_stack(lambda: count(LEVELS_MAX + 100))
    assert (sys.getrecursionlimit(), threading.stack_size()) == before
