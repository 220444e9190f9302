"""A voter named `standby` is a finding only if the cluster is better without its vote."""

import pytest

from etcdkit.admin.doctor.facts import ClusterFacts, MemberFacts
from etcdkit.admin.doctor.standby import check_standby
from etcdkit.pb import rpc_pb2 as rpc


@pytest.mark.parametrize(
    ("other_voters", "learners", "is_found"),
    [(0, 0, False), (1, 0, True), (2, 0, False), (3, 0, True), (4, 0, False), (5, 0, True), (1, 1, False)],
)
def test_a_voter_that_makes_the_number_odd_may_have_any_name(other_voters, learners, is_found):
    members = [rpc.Member(name="standby")]
    members += [rpc.Member(name=f"a{number}") for number in range(other_voters)]
    members += [rpc.Member(name="new", isLearner=True)] * learners
    facts = ClusterFacts(now=0, endpoints=["a:1"], flags={}, checks=[])
    facts.members = [MemberFacts(member=member) for member in members]

    assert ["is a voter" in finding.text for finding in check_standby(facts)] == [True] * is_found
