"""When a compaction waits for an older reader, grows the file, or lets a defragmentation go first."""

import pytest

from etcdkit.storage.maintenance_rules import WhenPinned, decide_when_pinned


@pytest.mark.parametrize(
    ("defragmentation", "client", "seconds", "before", "after"),
    [
        (False, False, 30, WhenPinned.WAIT, WhenPinned.GROW_OR_WAIT),
        (False, True, 2, WhenPinned.WAIT, WhenPinned.GROW_OR_WAIT),
        (True, False, 2, WhenPinned.GROW_OR_WAIT, WhenPinned.GROW_OR_YIELD),
        (True, True, 2, WhenPinned.GROW_OR_WAIT, WhenPinned.GROW_OR_YIELD),
    ],
)
def test_the_patience_depends_on_who_waits(defragmentation, client, seconds, before, after):
    decisions = [
        decide_when_pinned(pinned, defragmentation_waits=defragmentation, client_waits=client)
        for pinned in (0, seconds - 0.1, seconds, 1000)
    ]

    assert decisions == [before, before, after, after]
