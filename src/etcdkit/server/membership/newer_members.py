"""Members of etcd 3.6 or later: a v2 request in the log stops them, and again at each of their starts.

    3.6     stops at every v2 request, except member attributes and the cluster version
    3.7     does not take those two either

Each member names its version when a stream to it is opened. That version counts until the next stream, also while the
member is down.

If a member has not answered since this one started, the state decides. The member counts as new if it last
published itself as 3.6 does, and after a downgrade from 3.6, until the first v2 key is written: a leader of 3.5 ends
the downgrade while members of 3.6 still run. Otherwise it counts as old: it must not block the v2 API.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from etcdkit.base.errors import FAILED_PRECONDITION, EtcdError
from etcdkit.base.ids import format_id
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.members.versions import MinorVersion, parse_version

LAST_WITH_V2_KEYS: Final = MinorVersion(3, 5)
WITHOUT_V2_KEYS: Final = MinorVersion(3, 6)
WITHOUT_V2_ENTRIES: Final = MinorVersion(3, 7)
# How long a proposal waits for the first attempt to reach each member, and how often it looks.
ASK_SECONDS_MAX: Final = 2.0
ASK_POLL_SECONDS: Final = 0.05


class V2Unsupported(EtcdError):
    """A v2 request is not proposed, because it would stop another member."""

    code = FAILED_PRECONDITION


class NewerMembers:
    """The versions of the other members, as far as they matter for v2 requests."""

    def __init__(self, membership: ClusterMembership, member_id: int, version_of: Callable[[int], str | None]) -> None:
        """`version_of` returns "" if a member has never answered, and None during the first attempt to reach it."""
        self._membership = membership
        self._member_id = member_id
        self._version_of = version_of

    @property
    def is_asking(self) -> bool:
        return any(self._version_of(member.id) is None for member in self._membership.get_members())

    async def wait_asked(self) -> None:
        """Wait, for a limited time, until each member has answered or was not reached."""
        for _ in range(round(ASK_SECONDS_MAX / ASK_POLL_SECONDS)):
            if not self.is_asking:
                return
            await asyncio.sleep(ASK_POLL_SECONDS)

    def find(self, lowest: MinorVersion) -> Member | None:
        """Return a member that is known to have this version or a later one."""
        for member in self._membership.get_members():
            try:
                if (version := self._version_of(member.id)) and parse_version(version) >= lowest:
                    return member
            except ValueError:  # no etcd sends such a version
                continue
        return None

    def check_v2(self) -> None:
        """Raise V2Unsupported if a request of a v2 client, or a SYNC, would stop a member."""
        if (member := self.find(WITHOUT_V2_KEYS)) is not None:
            raise _refusal(member, f"runs etcd {self._version_of(member.id)}; use the v3 API")
        for member in self._membership.get_members():
            if (
                member.id != self._member_id
                and not self._version_of(member.id)
                and self._membership.may_be_newer(member.id)
            ):
                advice = f"start it as {LAST_WITH_V2_KEYS}, or remove it"
                raise _refusal(member, f"may still run etcd {WITHOUT_V2_KEYS}; {advice}")


def _refusal(member: Member, which: str) -> V2Unsupported:
    name = f" ({member.name})" if member.name else ""
    return V2Unsupported(
        f"etcdserver: v2 writes and quorum reads are refused, because they would stop member "
        f"{format_id(member.id)}{name}, which {which}"
    )
