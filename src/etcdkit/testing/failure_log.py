"""Adds to the report of a failed test what its members have logged during that test."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

import pytest

if TYPE_CHECKING:
    from etcdkit.testing.member import EtcdMember
    from etcdkit.testing.served import Served

# The end of a long log says most, and the test's own failure must stay in sight.
LINES_MAX: Final = 40

_RUNNING: Final[pytest.StashKey[list[Served[Any]]]] = pytest.StashKey()  # of the config
_BEGAN_AT: Final[pytest.StashKey[dict[EtcdMember, int]]] = (
    pytest.StashKey()
)  # of a test: the sizes of the logs before it
# Of a test: the servers that its fixtures have emptied for it.
EMPTIED: Final = pytest.StashKey[list[object]]()


@contextmanager
def logs_shown(config: pytest.Config, served: Served[Any]) -> Iterator[None]:
    """Show the logs of this etcd for tests that use it and fail within the block."""
    running = config.stash.setdefault(_RUNNING, [])
    running.append(served)
    try:
        yield
    finally:
        running.remove(served)


def note_begin(item: pytest.Item) -> None:
    """A test begins, or is run again."""
    running = item.config.stash.get(_RUNNING, [])
    item.stash[_BEGAN_AT] = {member: member.log_bytes for served in running for member in served.members}
    item.stash[EMPTIED] = []


def add_logs(item: pytest.Item, report: pytest.TestReport) -> None:
    """Add a section for each member of the test."""
    used = [*(getattr(item, "funcargs", None) or {}).values(), *item.stash.get(EMPTIED, [])]
    for served in item.config.stash.get(_RUNNING, []):
        if not any(each is served for each in used):
            continue
        for member in served.members:
            lines = member.read_log(item.stash.get(_BEGAN_AT, {}).get(member, 0)).rstrip("\n").split("\n")
            left_out = [f"({len(lines) - LINES_MAX} earlier lines are left out)"] if len(lines) > LINES_MAX else []
            text = "\n".join([*left_out, *lines[-LINES_MAX:]]) or "(nothing during this test)"
            report.sections.append((f"Captured log of member {member.name} at {member.endpoint}", text))
