"""The URLs that a command asks one by one, and the check that each member was reached.

An advertised URL may lead to another member: 0.0.0.0 leads each client to its own machine, and a load balancer to any
member that is up. That does no harm if the member answers at another of its URLs.
"""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.etcdctl.command.member import chosen_endpoints, fetch_member_list
from etcdkit.cli.etcdctl.session import Session


class AskedUrl(NamedTuple):
    url: str
    member_id: int = 0  # who advertises it; 0 for a given endpoint, and for a proxy that lists itself
    is_learner: bool = False


def choose_targets(session: Session) -> list[AskedUrl]:
    session.settle()
    if not session.flags.boolean("cluster"):
        return [AskedUrl(url) for url in chosen_endpoints(session)]
    members = fetch_member_list(session).members
    return [AskedUrl(url, member.ID, member.isLearner) for member in members for url in member.clientURLs]


def choose_voters(session: Session, reason: str) -> list[AskedUrl]:
    """For a call that learners refuse. Each one that --cluster finds is named on stderr, with the reason."""
    targets = choose_targets(session)
    for target in targets:
        if target.is_learner:
            session.print_error(f"Skipped etcd member[{target.url}]: {reason}\n")
    return [target for target in targets if not target.is_learner]


def check_reached(responders: Sequence[tuple[AskedUrl, int]]) -> None:
    """Raise Exit if a member is missing among those that have answered. Each target comes with the ID in its answer."""
    reached = {member_id for _, member_id in responders}
    for target, member_id in responders:
        if absence := describe_absence(target, member_id, reached):
            raise Exit(ERROR, absence)


def describe_absence(target: AskedUrl, responder_id: int, reached_ids: Collection[int]) -> str:
    """Return the error if another member has answered for one that was reached nowhere; otherwise empty."""
    if not (target.member_id and responder_id) or target.member_id in reached_ids:
        return ""
    return (
        f"member {responder_id:x} answered in place of member {target.member_id:x}, which is down or has another "
        "address: pass each member's own address in --endpoints, without --cluster"
    )
