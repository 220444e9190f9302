"""The decisions of a member without data: does it found the cluster, or join it, or wait?

    ask all listed members (survey.py)
      its own URL leads to another process     wait
      a founder has its ticket                 start as a founder, too, with that founder's cluster id
      a listed member has data                 remove the old id, add a learner, start as that learner
      all have no data                         propose a hash of their tickets as the cluster's id, and ask again
        the same tickets, the same proposal    found the cluster
      otherwise                                wait

Rules
  * Founding needs a moment at which no listed member had data. Answers come at different times, so all are asked
    twice: a member that shows the same ticket both times had no data in between.
  * Founders must agree on the id, although a disk may change while an answer is on its way. So each needs the
    proposals of all, and a member changes its proposal only between two attempts.
  * An id is never used with two disks. A founding id needs a ticket (start/tickets.py); any other id must come from the
    response to this process's own request. An unused learner of an earlier attempt is removed like an old id.
  * One wrong URL must not lead into a foreign cluster: the members that answer must have their listed names, one
    cluster id, and this member's token. If none shows a token, most listed members must be in that cluster.
  * The old id is removed only if its URL leads to this process, both from here and from the other members.
  * A volume may be mounted while the member waits. So it looks for its ticket before it answers or changes anything.
  * No step is remembered. Each attempt begins with the cluster's current members, so a crash or a lost
    response in any step only costs time.

The same code runs in `etcd` (start.py) and in the simulator. Promotion follows after the start (promotion.py).

Upstream derives all initial ids from flags. An empty member then cannot tell whether it starts late, or has lost votes
and acknowledged writes, and a cluster that is founded again could mix its log with an old disk's. Tickets prevent both.
The price: founding needs all listed members, and waits for any that fails midway.

Newer upstream members may raise the cluster's version while a member is replaced. It then joins only with --behave-as
set to `auto` or to their version. If they raise it just after the last check, the member exits, and joins at its next
start.
"""

import asyncio
import hashlib
import logging
import random
from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import compute_member_id, format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.auto_join.steps import WAITING_TEXT, ClusterClient
from etcdkit.embed.auto_join.survey import HasData, NoData, NoReply, PeerReply, hash_token, make_notice, survey_peer
from etcdkit.embed.start.states import Notice, PeerState
from etcdkit.embed.start.tickets import Tickets, TicketStore, draw_ticket, hash_tickets
from etcdkit.embed.start.waiter import MustWait, Waiter
from etcdkit.server.bootstrap.join_cluster import ExistingCluster, RemoteCluster
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.version_check import Ask, choose_version
from etcdkit.server.settings import ServerSettings
from etcdkit.state.members import Member

# Between the two surveys. Members that are not listed cannot be asked, but they dial ten times a second.
# On slow links each call takes several round trips, so this and the next time are at least an election timeout.
LISTEN_SECONDS: Final = 2.0
# After such a call, the cluster counts as existing for this time.
CALLED_SECONDS: Final = 5.0
# While it listens for a call, it looks so many times whether one has come.
LISTEN_LOOKS: Final = 20

type Survey = Mapping[str, PeerReply]  # by peer URL


class DiskChanged(Exception):
    """The disk is no longer the empty one with which the member began to wait."""


class Newcomer:
    """See the top of the file. The peer port must show `describe`, and call `note_call`, while `decide` runs."""

    def __init__(
        self,
        identity: Identity,
        settings: ServerSettings,
        *,
        store: TicketStore,
        ask: Ask,
        client: ClusterClient,
        rng: random.Random,
        log: logging.Logger,
    ) -> None:
        """`identity` is what the flags say. Its list need not contain this member; then it founds nothing."""
        self._identity = identity
        self._settings = settings
        self._store = store
        self._ask = ask
        self._client = client
        self._rng = rng
        self._log = log
        self._clock = asyncio.get_running_loop().time
        self._name, self._urls = identity.name, tuple(sorted(identity.initial_advertise_peer_urls))
        self._plan = _hash_plan(identity)
        self._token = hash_token(identity.initial_cluster_token)
        self._proposal = ""
        self._called_at = -inf
        self._listen_seconds = max(LISTEN_SECONDS, settings.election_timeout_seconds)
        self._ticket = store.load().own
        # A ticket of other flags proves nothing: with these, the member would begin another log than the founders.
        if not self._ticket.startswith(f"{self._plan}/"):
            self._renew_ticket()

    async def decide(self, waiter: Waiter) -> Identity:
        """Return the identity with which the member starts. Wait for as long as none is safe. Raise DiskChanged."""
        log_info(self._log, "auto-join: no data; asking the members", members=sorted(self._identity.initial_cluster))
        identity = await waiter.repeat(self._attempt, WAITING_TEXT)
        self._ticket = ""
        return identity

    def _renew_ticket(self) -> None:
        ticket = f"{self._plan}/{draw_ticket(self._rng)}"
        self._store.save(Tickets(ticket))
        self._ticket, self._proposal = ticket, ""

    def _check_disk(self) -> None:
        if self._store.load().own != self._ticket:
            raise DiskChanged

    def describe(self) -> Notice:
        if not self._ticket or self._store.load().own != self._ticket:
            return Notice(PeerState.STARTING)
        own = NoData(
            name=self._name,
            ticket=self._ticket,
            plan=self._plan,
            is_called=self._is_called(),
            token=self._token,
            proposal=self._proposal,
        )
        return make_notice(own)

    def _is_called(self) -> bool:
        return self._clock() - self._called_at < max(CALLED_SECONDS, self._listen_seconds)

    def note_call(self) -> None:
        """A member with data has tried to send raft's messages to this peer port."""
        self._called_at = self._clock()

    async def _attempt(self) -> Identity:
        survey = await self._survey()
        tickets: tuple[str, ...] = ()
        if not _with_data(survey):
            tickets = self._collect_tickets(survey)
            self._proposal = format_id(self._choose_cluster_id(tickets))
            await asyncio.sleep(self._listen_seconds)
            survey = await self._survey()
        if views := _with_data(survey):
            ids = sorted({format_id(view.cluster_id) for view in views})
            if len(ids) > 1:
                raise MustWait(f"the listed members belong to different clusters: {', '.join(ids)}; correct the URLs")
            founders = self._find_founders(views)
            return self._found(founders, views[0].cluster_id) if founders else await self._join(survey)
        if self._collect_tickets(survey) != tickets:
            raise MustWait("a member has a new disk; asking all again")
        self._check_proposals(survey)
        return self._found(tickets, self._choose_cluster_id(tickets))

    async def _survey(self) -> Survey:
        urls = sorted({*self._urls, *(url for urls in self._identity.initial_cluster.values() for url in urls)})
        survey = dict(zip(urls, await asyncio.gather(*(survey_peer(url, self._ask) for url in urls)), strict=True))
        self._check_disk()
        self._check_own_urls(survey)
        return survey

    def _check_own_urls(self, survey: Survey) -> None:
        """Raise MustWait unless the own URLs lead here. Silence is not enough: the old member may only be cut off."""
        failures = []
        for url in self._urls:
            reply = survey[url]
            if isinstance(reply, NoReply):
                failures.append(f"{url}: {reply.why}")
            elif isinstance(reply, HasData) or reply.ticket != self._ticket:
                raise MustWait(f"another process answers at this member's peer URL {url}; stop one of the two")
        if len(failures) == len(self._urls):
            raise MustWait(
                f"this member cannot reach itself at its peer URL {'; '.join(failures)}; "
                "make that URL reachable from its own machine"
            )

    # -- founding

    def _collect_tickets(self, survey: Survey) -> tuple[str, ...]:
        """Return the tickets of all listed members. Raise MustWait unless all have no data and the same plan."""
        tickets, silent = [], []
        for name, urls in sorted(self._identity.initial_cluster.items()):
            replies = [survey[url] for url in urls]
            reply = next((each for each in replies if isinstance(each, NoData)), None)
            if reply is None:
                silent.append(f"{name} ({', '.join(each.why for each in replies if isinstance(each, NoReply))})")
            elif not self._plan:
                continue
            elif (reply.name, reply.plan) != (name, self._plan):
                raise MustWait(f"{name} has another name, --initial-cluster, token or state than this member expects")
            elif reply.is_called:
                raise MustWait(f"a member with data calls {name}, so the cluster exists; add it to --initial-cluster")
            else:
                tickets.append(reply.ticket)
        if silent:
            raise MustWait(f"no answer from {', '.join(silent)}, which may have the cluster's data; start all members")
        if not self._plan:
            raise MustWait(
                "no cluster exists yet; this member is not listed, or its state is 'existing'. "
                "If all members have lost their data, restore a backup"
            )
        return tuple(tickets)

    def _choose_cluster_id(self, tickets: Sequence[str]) -> int:
        return hash_tickets(tickets)

    def _check_proposals(self, survey: Survey) -> None:
        replies = [reply for reply in survey.values() if isinstance(reply, NoData)]
        if late := sorted({reply.name for reply in replies if reply.proposal != self._proposal}):
            raise MustWait(f"not yet ready to found the cluster: {', '.join(late)}")

    def _find_founders(self, views: Sequence[HasData]) -> tuple[str, ...]:
        """Return the founders' tickets if this member is one of them, and was not removed while it was away."""
        founders = next((view.founders for view in views if self._ticket in view.founders), ())
        if not founders:
            return ()
        own_id = self._identity.new_cluster().member_id
        is_member = all(own_id in [member.id for member in view.members] for view in views if view.members)
        return founders if is_member else ()

    def _found(self, founders: tuple[str, ...], cluster_id: int) -> Identity:
        self._store.save(Tickets(self._ticket, founders, cluster_id=cluster_id))
        own_id = format_id(self._identity.new_cluster().member_id)
        log_info(self._log, "auto-join: no listed member had data; bootstrapping the cluster", local_member_id=own_id)
        return replace(self._identity, cluster_id=cluster_id)

    # -- joining

    async def _join(self, survey: Survey) -> Identity:
        views = _with_data(survey)
        # Before any request to a client port: a foreign cluster must not get the password.
        self._check_names(survey)
        is_token_known = self._check_token(survey)
        helper, url, cluster = await self._reach_quorum(views)
        old = self._find_old_self(cluster.members)
        learners = [member for member in cluster.members if member.is_learner and member != old]
        if len(learners) >= self._settings.max_learners and not (old and old.is_learner):
            raise MustWait(
                f"another change is under way: {', '.join(map(_show, learners))} is still a learner; "
                "start, promote or remove it, or raise --max-learners on all members"
            )
        if old is not None:
            await self._check_called(old)
        await self._check_version(helper)
        if not is_token_known:
            self._check_most_belong(survey, cluster.members)
            log_warn(self._log, "cannot compare --initial-cluster-token: no member shows it; only the names agree")
        self._check_disk()
        # From here on the founding id may be gone, even if a member that lags behind still lists it.
        self._renew_ticket()
        try:
            if old is not None:
                log_info(self._log, "auto-join: removing the old id", old_member_id=format_id(old.id))
                await self._client.remove(url, old.id)
            log_info(self._log, "auto-join: adding this member as a learner", through=url)
            member_id, members = await self._client.add_learner(url, self._urls)
        except EtcdError as error:
            raise MustWait(
                f"the cluster did not change its members: {error.text}; if a voter is down, start or remove it"
            ) from None
        # Again: without this member, the others may have raised the cluster's version.
        version = await self._check_version(helper)
        self._check_disk()
        self._store.save(Tickets(self._ticket, version=version))
        log_info(self._log, "auto-join: starting as a learner", local_member_id=format_id(member_id))
        members = tuple(sorted(members, key=lambda member: member.id))
        joined = ExistingCluster(
            member_id=member_id, cluster_id=cluster.cluster_id, members=members, remotes=members, version=version
        )
        return replace(self._identity, existing_cluster=joined, is_new_cluster=False)

    def _check_names(self, survey: Survey) -> None:
        """Raise MustWait if a listed URL leads to a member of another name, or if no member with data shows a name."""
        is_confirmed = False
        for name, urls in sorted(self._identity.initial_cluster.items()):
            for url in urls:
                found = _find_name(survey[url], url, name)
                if found not in (name, ""):
                    raise MustWait(f"{url} is listed as {name}, but {found} answers there; correct --initial-cluster")
                is_confirmed |= found == name and isinstance(survey[url], HasData)
        if not is_confirmed:
            raise MustWait("no member with data is known by its listed name; check --initial-cluster")

    def _check_token(self, survey: Survey) -> bool:
        """Return whether the cluster has this member's token; False if that is not known. Raise MustWait if not."""
        token, views = self._identity.initial_cluster_token, _with_data(survey)
        # A founder's id is a hash of the token. That proof also works with Go's members, and outweighs any flag.
        if any(member.id == compute_member_id(member.peer_urls, token) for view in views for member in view.members):
            return True
        for url, reply in survey.items():
            if not isinstance(reply, NoReply) and reply.token not in (self._token, ""):
                raise MustWait(f"the member at {url} has another --initial-cluster-token; correct the URL or the token")
        return any(view.token for view in views)

    def _check_most_belong(self, survey: Survey, members: Sequence[Member]) -> None:
        """Raise MustWait unless most of the other listed members are in the cluster: one name may agree by chance."""
        known = {url for member in members for url in member.peer_urls}
        known |= {url for url, reply in survey.items() if isinstance(reply, HasData)}
        others = {name: urls for name, urls in self._identity.initial_cluster.items() if name != self._name}
        missing = sorted(name for name, urls in others.items() if known.isdisjoint(urls))
        if 2 * len(missing) >= len(others):
            raise MustWait(
                f"the cluster that answers lacks {', '.join(missing)}, and shows no sign of this "
                "--initial-cluster-token; correct the token or --initial-cluster"
            )

    async def _reach_quorum(self, views: Sequence[HasData]) -> tuple[Member, str, RemoteCluster]:
        """Return a voter that has a quorum, its client URL, and the current members."""
        others = [member for view in views for member in view.members if not self._has_own_url(member)]
        voters = {url: member for member in others if not member.is_learner for url in member.client_urls}
        failures = []
        # In any order: a voter with a quorum may still refuse each change, if it is cut off from some of the others.
        for url, voter in self._rng.sample(sorted(voters.items()), len(voters)):
            try:
                cluster = await self._client.list_members(url)
            except EtcdError as error:
                failures.append(f"{url}: {error.reason or error.text}")
                continue
            if cluster.cluster_id == views[0].cluster_id:
                return voter, url, cluster
            failures.append(f"{url}: it leads to another cluster")
        own = [member for view in views for member in view.members if self._has_own_url(member)]
        if any(not member.name and not member.is_learner for member in own):
            # Its id cannot be taken: a member votes before it publishes its name.
            failures.append("`member add` made this member a voter; if it has never run, start it without --auto-join")
        details = "; ".join(sorted(failures)) or "no member serves clients"
        raise MustWait(
            f"the cluster exists, but has no quorum or refuses this member ({details}); "
            "start the missing members, or correct the user, password or certificate"
        )

    def _has_own_url(self, member: Member) -> bool:
        return not set(self._urls).isdisjoint(member.peer_urls)

    def _find_old_self(self, members: Sequence[Member]) -> Member | None:
        """Return the member with these URLs and this name, or none yet. Raise MustWait if one is only similar."""
        similar = [member for member in members if member.name == self._name or self._has_own_url(member)]
        for member in similar:
            if tuple(sorted(member.peer_urls)) != self._urls or member.name not in (self._name, ""):
                raise MustWait(
                    f"{_show(member)} has this member's name or a peer URL of it, but not both; "
                    f"correct the flags, or run `etcdctl member remove {format_id(member.id)}`"
                )
        return similar[0] if similar else None

    async def _check_called(self, old: Member) -> None:
        """Raise MustWait unless the others reach this process at the old member's URL.

        On its own machine a host name often leads to the machine itself, while the others still reach the old one.
        """
        for _ in range(LISTEN_LOOKS):
            if self._is_called():
                return
            await asyncio.sleep(self._listen_seconds / LISTEN_LOOKS)
        raise MustWait(
            f"no member calls this process, so {_show(old)} may still run on another machine; "
            "stop it there, and check DNS and firewalls"
        )

    async def _check_version(self, helper: Member) -> str:
        """Return the version with which this member joins."""
        behavior = await choose_version([helper], 0, self._settings.behave_as, self._log, self._ask)
        if behavior is None:
            raise MustWait(
                f"{_show(helper)} reports no version to join, as in a downgrade; see the warning before. "
                "Correct --behave-as, or run `etcdctl downgrade cancel`"
            )
        return behavior.cluster_version


def _hash_plan(identity: Identity) -> str:
    """Return a hash of the first log entries of the cluster that this member would found; empty if it founds none."""
    if not identity.is_new_cluster or identity.name not in identity.initial_cluster:
        return ""
    return hashlib.sha256(b"".join(entry.data for entry in identity.new_cluster().entries())).hexdigest()[:16]


def _with_data(survey: Survey) -> list[HasData]:
    return [reply for reply in survey.values() if isinstance(reply, HasData)]


def _find_name(reply: PeerReply, url: str, listed_name: str) -> str:
    """Return the name of the member that answers at `url`; empty if it is not known."""
    if not isinstance(reply, HasData):
        return reply.name if isinstance(reply, NoData) else ""
    names = [member.name for member in reply.members if url in member.peer_urls]
    # The list may have another host name for it than the cluster has.
    return next(iter(names or [member.name for member in reply.members if member.name == listed_name]), "")


def _show(member: Member) -> str:
    return f"member {format_id(member.id)} ({member.name or 'not started'}, {','.join(member.peer_urls)})"
