"""etcdctl member list, add, remove, update."""

from etcdkit.base.go.text import quote_text
from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.cli.etcdctl2.exits import BAD_ARGS, Failure, plain_line
from etcdkit.cli.etcdctl2.members import ListedMember, V2MembersClient
from etcdkit.cli.etcdctl2.output import print_error, print_line
from etcdkit.cli.etcdctl2.session import V2Session


def run_list(session: V2Session) -> None:
    session.check_no_words()
    members = V2MembersClient(session.client())
    until = session.until()
    found = members.list_all(until)
    try:
        leader = members.leader(until)
    except ClientError as error:
        raise plain_line(f"Failed to get leader:  {error}") from None
    for member in found:
        print_line(_describe(member, is_leader=member.id == leader.id))


def _describe(member: ListedMember, *, is_leader: bool) -> str:
    peers, clients = ",".join(member.peer_urls), ",".join(member.client_urls)
    if not member.name:
        return f"{member.id}[unstarted]: peerURLs={peers}"
    leads = "true" if is_leader else "false"
    return f"{member.id}: name={member.name} peerURLs={peers} clientURLs={clients} isLeader={leads}"


def run_add(session: V2Session) -> None:
    name, peer_url = session.get_words(2, "Provide a name and a single member peerURL")
    members = V2MembersClient(session.client())
    until = session.until()
    added = members.add(peer_url, until)
    print_line(f"Added member named {name} with ID {added.id} to cluster")
    cluster = [
        f"{name if member.id == added.id else member.name}={url}"
        for member in members.list_all(until)
        for url in member.peer_urls
    ]
    print_line(f"\nETCD_NAME={quote_text(name)}")
    print_line(f"ETCD_INITIAL_CLUSTER={quote_text(','.join(cluster))}")
    print_line('ETCD_INITIAL_CLUSTER_STATE="existing"')


def run_remove(session: V2Session) -> None:
    [member_id] = session.get_words(1, "Provide a single member ID")
    members = V2MembersClient(session.client())
    until = session.until()
    try:
        found = members.list_all(until)
    except ClientError as error:
        raise plain_line(f"Error while verifying ID against known members: {error}") from None
    for member in found:
        if member.name == member_id:
            _explain_id(member)
    if member_id not in [member.id for member in found]:
        raise plain_line(f"Couldn't find a member in the cluster with an ID of {member_id}.")
    try:
        members.remove(member_id, until)
    except ClientError as error:
        raise Failure(BAD_ARGS, f"Received an error trying to remove member {member_id}: {error}") from None
    print_line(f"Removed member {member_id} from cluster")


def _explain_id(member: ListedMember) -> None:
    print_error(
        f"Found a member named {member.name}; if this is correct, please use its ID, eg:\n"
        f"\tetcdctl member remove {member.id}\n"
        "For more details, read the documentation at "
        "https://github.com/etcd-io/etcd/blob/master/Documentation/runtime-configuration.md#remove-a-member\n"
    )


def run_update(session: V2Session) -> None:
    member_id, peer_urls = session.get_words(
        2, "Provide an ID and a list of comma separated peerURL (0xabcd http://example.com,http://example1.com)"
    )
    V2MembersClient(session.client()).update(member_id, peer_urls.split(","), session.until())
    print_line(f"Updated member with ID {member_id} in cluster")
