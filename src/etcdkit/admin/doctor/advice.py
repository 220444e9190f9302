"""The advice of `etcdctl doctor` that takes several steps, or that several checks give."""

import shlex
from typing import Final

from etcdkit.admin.doctor.facts import ClusterFacts, MemberFacts
from etcdkit.base.display.quorum_advice import describe_restore
from etcdkit.base.ids import format_id

# All removals come first: a wrong member must not pass its data on, and a stopped one may be missed for the quorum.
REPLACE_MEMBERS: Final = (
    "remove all wrong members from the cluster, move their data aside, and add them again, learners with --learner"
)
# A mistyped endpoint looks like a member that is down, so this has no step that could split a healthy cluster.
FIND_MEMBERS: Final = (
    "systemctl start etcd  # on the members; if they run, correct --endpoints and the flags for TLS. If they are gone "
    "for good, add the members that are left to --endpoints, learners too"
)


def after_quorum(facts: ClusterFacts, command: str) -> str:
    """Return a command that needs a quorum; as a comment if there is none."""
    return f"# once the quorum is back: {command}" if facts.has_lost_quorum else command


def reach_all(facts: ClusterFacts) -> str:
    return f"{facts.etcdctl('ALL_MEMBERS')} doctor  # each at its own address, from a machine that reaches them"


def reach_peers(facts: ClusterFacts) -> str:
    return "curl " + " ".join(shlex.quote(f"{url}/version") for each in facts.members for url in each.member.peerURLs)


def start_added(facts: ClusterFacts, added: MemberFacts) -> str:
    """Return the start of a member that was added. Unlike its removal, that needs no quorum."""
    names = {each.member.ID: "NAME" if each is added else each.name for each in facts.members}
    peers = ",".join(f"{names[each.member.ID]}={url}" for each in facts.members for url in each.member.peerURLs)
    own = ",".join(added.member.peerURLs)
    flags = f"--initial-advertise-peer-urls={shlex.quote(own)} --initial-cluster={shlex.quote(peers)}"
    return f"etcd --name=NAME {flags} --initial-cluster-state=existing  # with its other flags; or count it as gone"


def compare_data(facts: ClusterFacts, odd: MemberFacts, others: list[MemberFacts]) -> str:
    """A majority proves nothing: two members that have lost their disks are one, too. So the operator must choose."""
    files = {f"{format_id(each.member.ID)}.db": each.endpoint for each in (*others[:1], odd)}
    return f"{_save_and_compare(facts, files)}  # what {odd.name} has differently. Choose a side; {REPLACE_MEMBERS}"


def unite_clusters(facts: ClusterFacts) -> str:
    """Each side may have acknowledged writes, so each is saved. No side can remove the members of another one."""
    endpoints = dict.fromkeys(reading.endpoint for reading in facts.log_readings)
    files = {f"side{number}.db": endpoint for number, endpoint in enumerate(endpoints, 1)}
    return (
        f"{_save_and_compare(facts, files)}  # stop the clients first. Then choose one file, and stop all members. "
        f"{describe_restore('FILE')} Then put the keys that only other files have"
    )


def _save_and_compare(facts: ClusterFacts, files: dict[str, str]) -> str:
    """`files` has the endpoint to save into each file."""
    first, *others = files
    saves = [f"{facts.etcdctl(endpoint)} snapshot save {name}" for name, endpoint in files.items()]
    return " && ".join([*saves, *(f"etcdutl snapshot diff {first} {other}" for other in others)])
