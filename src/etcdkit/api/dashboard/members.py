"""The state of all members, in one answer: browsers reach only the member that serves the page."""

import asyncio
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from etcdkit.api.dashboard.calls import ClusterCalls, LoginNeedsQuorum, asks_for_login, check_login
from etcdkit.api.dashboard.fields import Fields
from etcdkit.api.dashboard.numbers import (
    lacks_leader,
    read_differing_ids,
    read_http2,
    read_numbers,
    read_release,
    read_status,
)
from etcdkit.api.dashboard.quorum import (
    Voice,
    after_addition,
    after_promotion,
    after_removal,
    has_quorum,
    judge,
    next_step,
)
from etcdkit.base.errors import FAILED_PRECONDITION, INVALID_ARGUMENT, PERMISSION_DENIED, EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import WrongMember

# Work is refused only after so many times the wait of an overview: a busy member may need it most.
REFUSAL_PATIENCE: Final = 2
_ALARMS: Final = {rpc.NOSPACE: "NOSPACE", rpc.CORRUPT: "CORRUPT"}


class _Found(NamedTuple):
    member: rpc.Member
    status: rpc.StatusResponse | None
    error: str
    metrics: str
    is_unknown: bool = False
    # A member forgets simple tokens when it restarts. It still answers, and `status` has what its metrics say.
    lacks_login: bool = False

    @property
    def name(self) -> str:
        return self.member.name or f"{self.member.ID:x}"

    def voice(self, leader: int) -> Voice:
        is_leaderless = lacks_leader(self.metrics) if self.lacks_login else self.status and self.status.leader == 0
        is_cut_off = bool(is_leaderless) and leader != 0
        return Voice(self.name, not self.member.isLearner, self.status is not None, self.is_unknown, is_cut_off)


async def list_members(calls: ClusterCalls) -> Sequence[rpc.Member]:
    """Return the members that the answering member knows, even if there is no leader."""
    request = rpc.MemberListRequest(linearizable=False)
    return (await calls.call(method.CLUSTER_MEMBER_LIST, request)).members


async def find_member(calls: ClusterCalls, fields: Fields) -> rpc.Member:
    """Return the member that a request names."""
    wanted = fields.id("member")
    for member in await list_members(calls):
        if member.ID == wanted:
            return member
    raise EtcdError(f"no member has the id {wanted:x}", INVALID_ARGUMENT)


async def find_answering_member(calls: ClusterCalls, fields: Fields) -> rpc.Member:
    """As `find_member`, before a call without a time limit. Raise if the member hangs."""
    member = await find_member(calls, fields)
    try:
        async with asyncio.timeout(REFUSAL_PATIENCE * calls.answer_seconds):
            await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), member)
    except TimeoutError:
        raise EtcdError(f"{member.name} does not answer, so nothing was begun.", FAILED_PRECONDITION) from None
    return member


async def overview(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the sentence about the cluster, its members, and what changes of them would mean."""
    found, listed, split = await asyncio.gather(_ask_all(calls), _list_alarms(calls), calls.find_split())
    alarms, has_committed = listed or [], listed is not None
    answers = [each.status for each in found if each.status is not None]
    # A member that is cut off may name an old leader, or none: the one with the newest entries counts.
    newest = max(answers, key=lambda it: (it.raftTerm, it.raftIndex, it.leader != 0), default=rpc.StatusResponse())
    voices = [each.voice(newest.leader) for each in found]
    names = sorted({_ALARMS.get(alarm.alarm, "UNKNOWN") for alarm in alarms})
    verdict = judge(
        voices,
        has_leader=newest.leader != 0,
        alarms=names,
        has_committed=has_committed,
        split=split,
        differing=_find_differing(found),
    )
    index = max((status.raftIndex for status in answers), default=0)
    return {
        "cluster": f"{newest.header.cluster_id:x}",
        "revision": max((status.header.revision for status in answers), default=0),
        "term": newest.raftTerm,
        "verdict": verdict._asdict(),
        "next_step": next_step(voices, has_committed=has_committed, split=split),
        "after_addition": after_addition(voices)._asdict(),
        "alarms": [_describe_alarm(alarm, found) for alarm in alarms],
        "members": [_describe(each, voices, alarms, newest.leader, index) for each in found],
    }


async def feel_pulse(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return at once if a member answers. By this, the page knows whether what it shows is current."""
    try:
        status = await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest())
    except LoginNeedsQuorum:
        return {"has_leader": False}
    except EtcdError as error:
        if error.code != PERMISSION_DENIED:
            raise
        return {"has_leader": True}  # Some releases give their status only to root. A refusal is an answer, too.
    return {"has_leader": status.leader != 0, "revision": status.header.revision}


async def find_v2_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return whether the cluster has v2 keys. Like the overview, this needs a login, but no role."""
    await check_login(calls)
    return {"has_keys": await calls.has_v2_keys()}


def _describe_alarm(alarm: rpc.AlarmMember, found: Sequence[_Found]) -> dict[str, Any]:
    """An alarm outlives the member that raised it. Then it has no `name`."""
    name = next((each.name for each in found if each.member.ID == alarm.memberID), "")
    return {"alarm": _ALARMS.get(alarm.alarm, "UNKNOWN"), "member": f"{alarm.memberID:x}", "name": name}


def _describe(
    found: _Found, voices: Sequence[Voice], alarms: Sequence[rpc.AlarmMember], leader: int, index: int
) -> dict[str, Any]:
    member, status = found.member, found.status or rpc.StatusResponse()
    voice = found.voice(leader)
    numbers = read_numbers(found.metrics)
    is_leader = member.ID == leader and found.status is not None
    lag = max(0, index - (status.raftAppliedIndex or status.raftIndex))
    has_figures = found.status is not None and (not found.lacks_login or bool(found.metrics))
    # Otherwise the members that do not answer may have committed more than `index`.
    is_lag_exact = leader != 0 and has_quorum(voices) and has_figures
    return {
        "id": f"{member.ID:x}",
        "name": found.name,
        "role": "learner" if member.isLearner else "leader" if is_leader else "follower",
        "has_started": bool(member.name),
        "error": found.error,
        "has_figures": has_figures,
        "version": status.version,
        "release": read_release(found.metrics),
        "http2": read_http2(found.metrics),
        "size": status.dbSize,
        "in_use": status.dbSizeInUse,
        "quota": status.dbSizeQuota or int(numbers.get("quota", 0)),
        "lag": lag if has_figures and (lag or is_lag_exact) else None,
        "is_lag_exact": is_lag_exact,
        "alarms": [_ALARMS.get(alarm.alarm, "UNKNOWN") for alarm in alarms if alarm.memberID == member.ID],
        "peer_urls": list(member.peerURLs),
        "client_urls": list(member.clientURLs),
        "numbers": numbers,
        "after_removal": after_removal(voices, voices[voices.index(voice)])._asdict(),
        "after_promotion": after_promotion(voices, voices[voices.index(voice)])._asdict() if member.isLearner else None,
    }


def _find_differing(found: Sequence[_Found]) -> list[str]:
    """Return the names of a member that has found a difference, and of those that differ from it; or none."""
    for each in found:
        differing_ids = read_differing_ids(each.metrics)
        if others := [other.name for other in found if other.member.ID in differing_ids]:
            return [each.name, *others]
    return []


async def _list_alarms(calls: ClusterCalls) -> Sequence[rpc.AlarmMember] | None:
    """Return the alarms; None if the request was not committed, which is worse than any of them."""
    try:
        async with asyncio.timeout(calls.answer_seconds):
            return (await calls.call(method.MAINTENANCE_ALARM, rpc.AlarmRequest(action=rpc.AlarmRequest.GET))).alarms
    except TimeoutError:
        return None
    except EtcdError as error:
        if asks_for_login(error):
            raise
        return None


async def _ask_all(calls: ClusterCalls) -> list[_Found]:
    found = await asyncio.gather(*(_ask(calls, member) for member in await list_members(calls)))
    if any(each.lacks_login for each in found):
        await check_login(calls)  # The login lasts as long as the page's own member accepts it.
    return sorted(found, key=lambda each: each.name)


async def _ask(calls: ClusterCalls, member: rpc.Member) -> _Found:
    """Ask one member for its status and its metrics, at the same time."""
    found, metrics = await asyncio.gather(_ask_status(calls, member), _read_metrics(calls, member))
    # Metrics have no cluster ID, so they may be those of another cluster's member with the same member ID.
    if found.is_unknown:
        return found
    return found._replace(metrics=metrics, status=read_status(metrics) if found.lacks_login else found.status)


async def _ask_status(calls: ClusterCalls, member: rpc.Member) -> _Found:
    if not member.name:
        return _Found(member, None, "It has not started yet.", "")
    try:
        async with asyncio.timeout(calls.answer_seconds):
            return _Found(member, await calls.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), member), "", "")
    except TimeoutError:
        return _Found(member, None, f"No answer within {calls.answer_seconds:.0f} seconds.", "")
    except WrongMember as error:
        return _Found(member, None, f"Not found at its client URL: {error}.", "", is_unknown=True)
    except EtcdError as error:
        if asks_for_login(error):
            return _Found(member, None, "", "", lacks_login=True)
        return _Found(member, None, error.text, "")


async def _read_metrics(calls: ClusterCalls, member: rpc.Member) -> str:
    try:
        async with asyncio.timeout(calls.answer_seconds):
            return await calls.read_metrics(member)
    except TimeoutError:
        return ""
