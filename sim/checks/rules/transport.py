"""What the transport is told about the other members. The virtual network needs only their ids, a real one their URLs.

Rules
  * After each change and each snapshot, the transport has the URLs of all other members, and none of a removed one.
  * If only one voter stays, only that voter tells a member of its removal.
"""

from sim.checks.rules.member import ObservedMember
from sim.world.clock import as_any


def check_urls(member: ObservedMember) -> None:
    membership, urls = member.server.membership, as_any(member.server.peers.network).urls
    expected = {each.id: each.peer_urls for each in membership.get_members() if each.id != member.raft.id}
    unwanted = urls.keys() & {member.raft.id, *membership.get_removed_ids()} - expected.keys()
    if unwanted or not expected.items() <= urls.items():
        member.fail(f"has given its transport the peers {urls}, and has the peers {expected}")


def check_telling(member: ObservedMember) -> None:
    server = member.server
    for removed in server.membership.get_removed_ids():
        voters = [each.id for each in server.membership.get_members() if not each.is_learner]
        if len(voters) == 1 and member.raft.id not in voters and server.peers.is_removed(removed):
            member.fail(f"would tell {removed} of its removal, which the only voter may not know")
