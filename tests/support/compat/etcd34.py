"""Upstream 3.4, which judges the v2 API."""

from dataclasses import replace
from pathlib import Path

from tests.support.compat.v2_http import Call, V2Client
from tests.support.machine import UNPACKED


def find_etcd34() -> Path | None:
    found = UNPACKED / "etcd"
    return found if found.exists() else None


class Pair:
    """Both members, asked the same."""

    def __init__(self, theirs: V2Client, ours: V2Client) -> None:
        self.theirs = theirs
        self.ours = ours

    def compare(self, call: Call, *, has_raft_index: bool = True) -> None:
        """Ask both. While anything can expire, their logs grow by themselves: then raft's index does not count."""
        theirs, ours = self.theirs.ask(call), self.ours.ask(call)
        if not has_raft_index:
            theirs, ours = replace(theirs, raft_index=None), replace(ours, raft_index=None)
        assert ours == theirs, f"{call}\nours   {ours}\ntheirs {theirs}"
