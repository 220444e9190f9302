"""EtcdCluster: a real cluster for tests, whose members can be killed, paused and cut off from each other.

with EtcdCluster() as cluster, cluster.client() as client:
    cluster.leader().kill()
    client.put("greeting", "hello")        # the two others elect a leader, and go on
"""

import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.throwaway.links import Links
from etcdkit.throwaway.member import START_SECONDS_MAX, EtcdMember, NotStarted, describe
from etcdkit.throwaway.process import LOOK_SECONDS
from etcdkit.throwaway.program import Program
from etcdkit.throwaway.served import Served

# Otherwise a cluster takes a new member only after all have been connected for five seconds.
_FLAGS: Final = ("--strict-reconfig-check=false",)
# How long a member that does not answer holds up the search for the leader.
STATUS_SECONDS: Final = 0.5
# In the log of a new member, ours or upstream's, whose peer has another list of members.
NOT_LISTED: Final = "error validating peerURLs"


class ClusterMember(EtcdMember):
    """A member whose network can fail."""

    def __init__(
        self, program: Program, folder: Path, name: str, links: Links, cluster: EtcdCluster | None = None
    ) -> None:
        super().__init__(program, folder, name)
        self._links = links
        self._cluster = cluster
        self.is_cut = False
        self.peer_url = f"http://{links.add(name, self.peer_address)}"

    @property
    def can_get_ready(self) -> bool:
        """Whether it is one of a majority that runs and is connected."""
        members = [self] if self._cluster is None else self._cluster.members
        reached = [member for member in members if member.can_answer and not member.is_cut]
        return self in reached and 2 * len(reached) > len(members)

    def cut(self) -> None:
        """Separate it from all other members, as a broken cable does. Clients still reach it."""
        self._links.cut(self.name)
        self.is_cut = True

    def heal(self) -> None:
        """Connect it with the others again."""
        self._links.heal(self.name)
        self.is_cut = False


class EtcdCluster(Served[ClusterMember]):
    """Three members, or `size`. It runs from `start` to `stop`, or as long as a `with` statement."""

    def __init__(
        self,
        size: int = 3,
        *,
        executable: str = "",
        flags: Sequence[str] = (),
        tls: bool = False,
        root_password: str = "",
    ) -> None:
        """The settings are those of `EtcdServer`."""
        super().__init__(executable=executable, flags=(*_FLAGS, *flags), tls=tls, root_password=root_password)
        self._size = size
        self._place = Path()
        self._links: Links | None = None

    def _launch(self, program: Program, folder: Path) -> None:
        self._place = folder
        self._links = Links(lambda: {pid: member.name for member in self.members for pid in member.list_pids()})
        self.members = [ClusterMember(program, folder, f"m{n}", self._links, self) for n in range(self._size)]
        for member in self.members:
            member.launch(describe(self.members))
        for member in self.members:
            member.wait_ready()

    def stop(self) -> None:
        """End it and remove its data. Idempotent."""
        super().stop()
        if self._links is not None:
            self._links.close()
        self._links = None

    def reset(self) -> None:
        """Make the cluster whole again, and delete all that tests have left. Members that were added stay."""
        for member in self.members:
            member.heal()
        super().reset()

    @property
    def endpoints(self) -> list[str]:
        """Where clients reach the members."""
        return [member.endpoint for member in self.members]

    def leader(self) -> ClusterMember:
        """Return the member that leads, and is neither cut off nor paused; wait for the end of an election."""
        until = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < until:
            candidates = [member for member in self.members if member.can_answer and not member.is_cut]
            # One that was cut off may lead in its own eyes for a moment, but in an older term.
            # A new leader reports that term, too, until it has applied an entry of its own.
            terms = [self._find_term_led(member) for member in candidates]
            newest = max(terms, default=0)
            if newest > 0 and terms.count(newest) == 1:
                return candidates[terms.index(newest)]
            time.sleep(LOOK_SECONDS)
        raise TimeoutError("the members have elected no leader")

    def _find_term_led(self, member: ClusterMember) -> int:
        """Return the term in which a member leads; 0 if it does not."""
        target = replace(self.target, endpoints=[member.endpoint])
        try:
            with target.rpc_client(dial_timeout=STATUS_SECONDS, command_timeout=STATUS_SECONDS) as client:
                status = client.maintenance.status()
        except EtcdError:
            return 0
        return status.raftTerm if status.leader == status.header.member_id else 0

    def add(self) -> ClusterMember:
        """Add a member with a vote; return it when it is ready."""
        if self._links is None:
            raise RuntimeError("the cluster is not running")
        member = ClusterMember(self._program, self._place, f"m{len(self.members)}", self._links, self)
        with self.target.rpc_client() as client:
            client.cluster.member_add([member.peer_url])
        self.members.append(member)
        self._join(member)
        return member

    def _join(self, member: ClusterMember) -> None:
        """A new member asks one peer for the list, and exits if that peer has not applied the addition yet."""
        until = time.monotonic() + START_SECONDS_MAX
        while True:
            offset = member.log_bytes
            member.launch(describe(self.members), state="existing")
            try:
                member.wait_ready()
                return
            except NotStarted:
                if NOT_LISTED not in member.read_log(offset) or time.monotonic() > until:
                    raise
