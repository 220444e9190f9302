"""Adds to the report of a failed test what its members have logged during that test.

pytest's `--show-capture=no` hides it.
"""

# Most test runs with this plugin installed do not use it.
__lazy_modules__ = ["etcdkit.throwaway.member", "etcdkit.throwaway.served"]

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final
from weakref import WeakKeyDictionary

import pytest

from etcdkit.throwaway.member import EtcdMember
from etcdkit.throwaway.served import Served

# The end of a long log says most, and the test's own failure must stay in sight.
LINES_MAX: Final = 40

_RUNNING: Final[WeakKeyDictionary[pytest.Config, list[Served[Any]]]] = WeakKeyDictionary()
# The sizes of the logs before each test.
_BEGAN_AT: Final[WeakKeyDictionary[pytest.Item, dict[EtcdMember, int]]] = WeakKeyDictionary()
# The servers that the fixtures of each test have emptied for it.
EMPTIED: Final[WeakKeyDictionary[pytest.Item, list[object]]] = WeakKeyDictionary()


@contextmanager
def logs_shown(config: pytest.Config, served: Served[Any]) -> Iterator[None]:
    """Show the logs of this etcd for tests that use it and fail within the block."""
    running = _RUNNING.setdefault(config, [])
    running.append(served)
    try:
        yield
    finally:
        running.remove(served)


def note_begin(item: pytest.Item) -> None:
    """A test begins, or is run again."""
    running = _RUNNING.get(item.config, [])
    _BEGAN_AT[item] = {member: member.log_bytes for served in running for member in served.members}
    EMPTIED[item] = []


def add_logs(item: pytest.Item, report: pytest.TestReport) -> None:
    """Add a section for each member of the test."""
    used = [*(getattr(item, "funcargs", None) or {}).values(), *EMPTIED.get(item, [])]
    for served in _RUNNING.get(item.config, []):
        if not any(each is served for each in used):
            continue
        for member in served.members:
            lines = member.read_log(_BEGAN_AT.get(item, {}).get(member, 0)).rstrip("\n").split("\n")
            left_out = [f"({len(lines) - LINES_MAX} earlier lines are left out)"] if len(lines) > LINES_MAX else []
            text = "\n".join([*left_out, *lines[-LINES_MAX:]]) or "(nothing during this test)"
            report.sections.append((f"Captured log of member {member.name} at {member.endpoint}", text))
