"""The real etcdctl judges ours where there are several members: the same lines against one cluster of real etcds.

Ids of added members hold the time of their addition, so a change is made by each program in turn, undone in between,
and the ids (and what is sorted by them) are levelled.
"""

import itertools
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import pytest

from etcdkit.pb import rpc_pb2 as rpc
from tests.support.command_lines.cluster import ARGUMENTS, CHANGES, DEGRADED, HEALTH, MOVES, READS, TO_A_LEARNER
from tests.support.command_lines.comparing import OURS, Line, Outcome, check_equal_in_vain, real, run
from tests.support.harness_cluster import RunningCluster, start_etcd_cluster
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

# Nobody listens on these ports: members that are never started. One after the other, for an id does not come back.
PORTS: Final = itertools.count(100, 2)


# Leaders and terms are compared: a busy machine must not bring an election.
FLAGS: Final = ("--election-timeout=5000",)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    with start_etcd_cluster(
        tmp_path_factory.mktemp("cluster"), 3, binaries=[reference_binary("etcd")] * 3, flags=FLAGS
    ) as running:
        # Members refuse changes until they have known each other for a while.
        add_learner(running, new_peers())
        remove_unstarted(running)
        yield running
        # The last one would wait for somebody to hand the lead to.
        for member in running.members:
            member.kill()


def new_peers() -> str:
    port = next(PORTS)
    return f"http://127.0.0.1:{port + 1},http://127.0.0.1:{port}"


def add_learner(cluster: RunningCluster, peers: str) -> str:
    """Return the id of a new learner, in hex."""
    cluster.ctl_when_settled("member", "add", "new", "--learner", f"--peer-urls={peers}")
    return next(line.split(", ")[0] for line in unstarted(cluster))


def unstarted(cluster: RunningCluster) -> list[str]:
    return [line for line in cluster.ctl("member", "list").splitlines() if ", unstarted, " in line]


def remove_unstarted(cluster: RunningCluster) -> None:
    for line in unstarted(cluster):
        cluster.ctl("member", "remove", line.split(", ")[0])


def both(line: Line, endpoints: str) -> tuple[Outcome, Outcome]:
    return run(real(), line, endpoints), run(OURS, line, endpoints)


def check_equal(line: Line, endpoints: str) -> None:
    expected, actual = both(line, endpoints)
    assert expected == actual, f"\nreal {expected}\nours {actual}"


@pytest.mark.sample
@pytest.mark.parametrize("line", ARGUMENTS, ids=str)
def test_wrong_arguments_are_refused_alike(line: Line, cluster: RunningCluster) -> None:
    check_equal(line, cluster.endpoints)


@pytest.mark.sample
@pytest.mark.parametrize("line", READS, ids=str)
def test_several_endpoints_are_asked_and_printed_alike(line: Line, cluster: RunningCluster, tmp_path: Path) -> None:
    cluster.ctl("defrag")
    expected, actual = (drop_indexes(outcome) for outcome in both(line, cluster.endpoints))
    assert expected == actual, f"\nreal {expected}\nours {actual}"


@pytest.mark.parametrize("line", HEALTH, ids=str)
def test_health_is_told_of_each_endpoint_whoever_answers_first(line: Line, cluster: RunningCluster) -> None:
    expected, actual = (sort_by_endpoint(outcome) for outcome in both(line, cluster.endpoints))
    assert expected == actual, f"\nreal {expected}\nours {actual}"


@pytest.mark.parametrize("line", CHANGES, ids=str)
def test_members_are_added_alike(line: Line, cluster: RunningCluster) -> None:
    seen = []
    for command in (real(), OURS):
        peers = new_peers()
        outcome = run(command, line._replace(text=line.text.replace("PEERS", peers)), cluster.members[0].endpoint)
        new = [row.split(", ")[0] for row in unstarted(cluster)]
        assert len(new) == (line.text.split()[-1] != "bogus")
        seen.append(level_new(outcome, new[0] if new else "0", peers, line))
        remove_unstarted(cluster)

    assert seen[0] == seen[1], f"\nreal {seen[0]}\nours {seen[1]}"


@pytest.mark.parametrize("line", TO_A_LEARNER, ids=str)
def test_a_member_is_changed_and_removed_alike(line: Line, cluster: RunningCluster) -> None:
    seen = []
    for command in (real(), OURS):
        peers = new_peers()
        new = add_learner(cluster, peers)
        text = line.text.replace("NEW", new).replace("PEERS", peers).replace("EXISTING", cluster.members[1].peer_url)
        outcome = run(command, line._replace(text=text), cluster.members[0].endpoint)
        seen.append((level_new(outcome, new, peers, line), len(unstarted(cluster))))
        remove_unstarted(cluster)

    assert seen[0] == seen[1], f"\nreal {seen[0]}\nours {seen[1]}"


@pytest.mark.parametrize("line", MOVES, ids=str)
def test_leadership_is_moved_alike(line: Line, cluster: RunningCluster) -> None:
    ids = cluster.member_ids()
    here, there = cluster.leader(), next(member for member in cluster.members if member is not cluster.leader())
    seen = []
    for command in (real(), OURS):
        outcome = run(
            command, line._replace(text=line.text.replace("OTHER", f"{ids[there.name]:x}")), cluster.endpoints
        )
        assert cluster.leader() is there
        # Back, so that both begin alike.
        cluster.ctl("move-leader", f"{ids[here.name]:x}")
        seen.append(Outcome(outcome.code, re.sub(rb'"raft_term":\d+', b"TERM", outcome.out), outcome.err))

    assert seen[0] == seen[1]


def test_leadership_is_not_moved_without_the_leader(cluster: RunningCluster) -> None:
    leader = cluster.leader()
    others = ",".join(member.endpoint for member in cluster.members if member is not leader)
    check_equal(Line(f"move-leader {cluster.member_ids()[leader.name]:x}"), others)


def test_what_member_add_prints_starts_the_new_member_and_promote_lets_it_vote(tmp_path: Path) -> None:
    """The lines behind `member add` are the environment of the member's first start."""
    with start_etcd_cluster(tmp_path, 1, binaries=[reference_binary("etcd")]) as cluster:
        printed = []
        for command in (real(), OURS):
            joined = cluster.add_member(learner=True, binary=reference_binary("etcd"), ctl=command)
            wait_for_learner(cluster)
            member_id = f"{cluster.member_ids()[joined.name]:x}"
            outcome = promote(command, member_id, cluster)
            joined.wait_until_healthy()
            printed.append(outcome._replace(out=outcome.out.replace(f"{member_id:>16}".encode(), b"NEW")))
        cluster.ctl("put", "k", "v")

        assert printed[0] == printed[1] and printed[0].code == 0
        assert run(OURS, Line("get k"), joined.endpoint) == (0, b"k\nv\n", b"")
        wait_until(lambda: len(set(cluster.ctl("endpoint", "hashkv").split()[1::2])) == 1)


def promote(command: Sequence[str], member_id: str, cluster: RunningCluster) -> Outcome:
    """Promote a learner; the leader may not have heard yet that it has the last entry."""
    while True:
        outcome = run(command, Line(f"member promote {member_id}"), cluster.members[0].endpoint)
        if b"can only promote a learner member which is in sync with leader" not in outcome.err:
            return outcome


def wait_for_learner(cluster: RunningCluster) -> None:
    """Wait until the learner has a name, which it publishes when it has caught up."""
    wait_until(lambda: not unstarted(cluster))


@pytest.mark.parametrize("stopped", [0, 2])
def test_a_stopped_member_is_reported_alike(stopped: int, cluster: RunningCluster) -> None:
    cluster.members[stopped].stop()
    try:
        # The others may have lost their leader.
        cluster.wait_until_healthy()
        for line in DEGRADED:
            check_equal_in_vain(
                line, cluster.endpoints, ("700ms", "10s"), lambda outcome: sort_by_endpoint(drop_indexes(outcome))
            )
    finally:
        cluster.members[stopped].restart()
        cluster.wait_until_healthy()


def drop_indexes(outcome: Outcome) -> Outcome:
    """Reads move the Raft index with 3.5.1, and so does what was done before."""
    out = re.sub(rb"(?<=, )\d+, \d+, (?=\n|etcd)", b"INDEX, ", outcome.out)
    out = re.sub(rb'("raft(Applied)?Index":|"Raft(Applied)?Index" : )\d+', rb"\1INDEX", out)
    out = re.sub(rb"\| +\d+ \| +\d+ \| +\|\n", b"| INDEX |\n", out)
    # Who answers is chance.
    return outcome._replace(out=out)


def sort_by_endpoint(outcome: Outcome) -> Outcome:
    out = re.sub(rb'"?(took|Took)"?( : |":)"?[^,"\n}]+"?', b"TOOK", outcome.out)
    out = re.sub(rb"took = \S+", b"TOOK", out)
    if b"ENDPOINT " in out:
        out = re.sub(rb" +[0-9.]+s |-{3,}| {2,}", b" ", out)
    if out.startswith(b"["):
        return outcome._replace(out=b",".join(sorted(out.strip()[1:-1].replace(b"},{", b"}\n{").split(b"\n"))))
    blocks = out.split(b"\n\n") if out.startswith(b'"') else out.split(b"\n")
    return Outcome(outcome.code, b"\n".join(sorted(blocks)), b"\n".join(sorted(outcome.err.split(b"\n"))))


def level_new(outcome: Outcome, new: str, peers: str, line: Line) -> Outcome:
    """Name the new member's id and URLs, and sort what is sorted by them."""
    out, err = outcome.out, outcome.err
    if "-w protobuf" in line.text and out:
        out = repr(level_message(line, out, int(new, 16))).encode()
    for number, url in enumerate(peers.split(",")):
        # Port 144 is not the beginning of port 14480.
        out, err = (re.sub(rb"%s(?!\d)" % re.escape(url.encode()), b"URL%d" % number, text) for text in (out, err))
    out, err = (text.replace(new.encode(), b"NEW").replace(b"%d" % int(new, 16), b"NEW") for text in (out, err))
    # Ids of fifteen digits have a blank before them.
    out = re.sub(rb"Member +NEW", b"Member NEW", out)
    out = re.sub(rb'(?<=ETCD_INITIAL_CLUSTER=")(.*)"', sort_by_name, out)
    out = re.sub(rb'("members":\[)(.*)\]', lambda m: m[1] + b"\n".join(sorted(re.split(rb"(?<=\}),", m[2]))), out)
    out = b"\n".join(sorted(out.split(b"\n"))) if "member list" in line.text else out
    # Twice within a second the same member is refused by its id, later by its URLs.
    err = err.replace(b"etcdserver: member ID already exist\n", b"etcdserver: Peer URLs already exists\n")
    err = err.replace(b'etcdserver: member ID already exist"', b'etcdserver: Peer URLs already exists"')
    return outcome._replace(out=out, err=err)


def sort_by_name(match: re.Match[bytes]) -> bytes:
    """Sort the members, but not the URLs of one."""
    return b",".join(sorted(match[1].split(b","), key=lambda item: item.partition(b"=")[0]))


def level_message(line: Line, data: bytes, new: int) -> list[str]:
    """Return the fields of a binary answer. That it is one, byte by byte, is checked, too."""
    kinds: dict[str, Any] = {
        "add": rpc.MemberAddResponse,
        "update": rpc.MemberUpdateResponse,
        "remove": rpc.MemberRemoveResponse,
    }
    message = kinds[line.text.split()[1]].FromString(data)
    assert message.SerializeToString() == data
    return sorted(str(message).replace(str(new), "NEW").split("members {"))
