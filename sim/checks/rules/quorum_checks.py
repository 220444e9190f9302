"""The checks of --strict-reconfig-check. Without them, harm needs a second fault; a wrong verdict shows at once.

Rules
  * A change is refused at once if, and only if, the started or the connected voters would be no quorum after it.
  * The last voter is never removed, and a second member is always allowed.
"""

from collections.abc import Awaitable
from typing import Final

from etcdkit.base.errors import MemberNotEnoughStarted, Unhealthy
from sim.checks.rules.member import ObservedMember

# A younger connection does not count.
TRUSTED_SECONDS: Final = 5.0


async def judge_adding[T](member: ObservedMember, request: Awaitable[T], *, is_learner: bool) -> T:
    voters, started, connected = _list_voters(member)
    is_started = is_learner or 2 * len(started) > len(voters) + 1 or len(started) == len(voters) == 1
    is_connected = 2 * len(connected) > len(voters) + 1 or len(voters) == 1
    is_safe = (is_started and is_connected) or not member.server.settings.strict_reconfig_check
    return await _judge(member, request, is_safe=is_safe)


async def judge_removal[T](member: ObservedMember, request: Awaitable[T], leaving: int) -> T:
    server, (voters, started, connected) = member.server, _list_voters(member)
    is_learner = any(each.id == leaving and each.is_learner for each in server.membership.get_members())
    is_down = leaving != server.member_id and server.peers.network.active_since(leaving) is None
    is_started = 2 * len(started - {leaving}) > len(voters - {leaving})
    is_connected = is_down or 2 * (len(connected) - 1) > len(voters) - 1
    is_safe = is_learner or (is_started and is_connected) or not server.settings.strict_reconfig_check
    return await _judge(member, request, is_safe=is_safe and voters != {leaving})


def _list_voters(member: ObservedMember) -> tuple[set[int], set[int], set[int]]:
    """Return all of them, those that have published their names, and those with a trusted connection."""
    server = member.server
    voters = [each for each in server.membership.get_members() if not each.is_learner]
    trusted_before = server.environment.loop.time() - TRUSTED_SECONDS
    ages = {each.id: server.peers.network.active_since(each.id) for each in voters}
    connected = {other for other, since in ages.items() if since is not None and since < trusted_before}
    return set(ages), {each.id for each in voters if each.name}, connected | (ages.keys() & {server.member_id})


async def _judge[T](member: ObservedMember, request: Awaitable[T], *, is_safe: bool) -> T:
    schedule = member.context.schedule
    event, is_refused = schedule.number, False

    def check() -> None:
        if is_refused == is_safe:
            member.fail("refuses a safe membership change" if is_safe else "accepts a change that risks its quorum")

    schedule.call_later(0.0, check)
    try:
        return await request
    except MemberNotEnoughStarted, Unhealthy:
        is_refused = schedule.number == event
        raise
