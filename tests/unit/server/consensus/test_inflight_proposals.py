"""Which proposals count as lost. tests/sim/test_failover.py shows the same rules in a cluster."""

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Entry
from etcdkit.server.consensus.inflight_proposals import INFLIGHT_BYTES_MAX, InflightProposals, retry_id
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal

TERM = 5


def entry(request_id, kind=kinds.PUT, data=b"data"):
    return Entry(data=data, request=Proposal(kind, request_id, None))


def proposed(*entries):
    inflight = InflightProposals()
    inflight.add(list(entries), TERM)
    return inflight


def lost_ids(inflight, applied_term):
    return [retry_id(each) for each in inflight.take_lost(applied_term)]


def test_only_an_entry_of_a_later_term_proves_a_loss():
    inflight = proposed(entry(1), entry(2), entry(3))
    inflight.forget(2)
    assert [lost_ids(inflight, term) for term in (TERM, TERM + 1, TERM + 2)] == [[], [1, 3], []]


def test_decisions_of_a_leader_are_not_kept():
    inflight = proposed(entry(1, kinds.LEASE_CHECKPOINT), entry(2, kinds.CLUSTER_VERSION_SET), Entry(data=b"change"))
    assert lost_ids(inflight, TERM + 1) == []


def test_a_late_report_about_the_first_attempt_does_not_repeat_the_second():
    first = entry(1)
    inflight = proposed(first)
    inflight.add(inflight.take_lost(TERM + 1), TERM + 1)
    inflight.on_unsent([first])
    inflight.tick()
    assert lost_ids(inflight, TERM + 1) == []


def test_unsent_proposals_wait_for_the_tick_and_keep_their_order():
    entries = [entry(1), entry(2), entry(3)]
    inflight = proposed(*entries)
    inflight.on_unsent([entries[2], entries[0]])
    assert lost_ids(inflight, TERM) == []
    inflight.tick()
    assert lost_ids(inflight, TERM) == [1, 3]


def test_memory_is_bounded():
    data = bytes(INFLIGHT_BYTES_MAX // 4)
    inflight = proposed(*[entry(number, data=data) for number in range(1, 7)])
    inflight.forget(1)
    inflight.add([entry(7)], TERM)
    assert lost_ids(inflight, TERM + 1) == [2, 3, 4, 7]


def test_two_terms_are_never_mixed():
    with pytest.raises(InvariantError):
        proposed(entry(1)).add([entry(2)], TERM + 1)
