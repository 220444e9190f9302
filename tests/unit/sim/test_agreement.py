"""Contradictions between members are seen the moment they show."""

import random

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import ConfState, Entry, Message, Snapshot
from etcdkit.raft.constants import MSG_VOTE_RESP
from etcdkit.raft.raft import Raft
from etcdkit.raft.rawnode import RawNode
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.consensus.raft_settings import make_raft_config
from etcdkit.state.mvcc.answer import Answer
from sim.checks.agreement import SharedHistory, check_logs_match


def vote(member: int, term: int, candidate: int, *, reject: bool = False) -> Message:
    return Message(MSG_VOTE_RESP, to=candidate, from_=member, term=term, reject=reject)


def make_log(*terms: int) -> MemoryStorage:
    storage = MemoryStorage()
    storage.append([Entry(term, index, 0, b"%d" % index) for index, term in enumerate(terms, 1)])
    return storage


def make_leader(member: int, *terms: int) -> Raft:
    """The only member of its cluster, elected in the term after the last of its log."""
    storage = MemoryStorage()
    storage.apply_snapshot(Snapshot(b"", 1, 1, ConfState([member])))
    storage.append([Entry(term, index, 0, b"") for index, term in enumerate(terms, 2)])
    node = RawNode(make_raft_config(member, storage, random.Random(1), applied=0))
    node.raft.become_follower(terms[-1], 0)
    node.raft.become_candidate()
    node.raft.become_leader()
    return node.raft


def test_one_vote_a_term() -> None:
    book = SharedHistory()
    book.note_message(vote(1, 5, 2))
    book.note_message(vote(1, 5, 2))
    book.note_message(vote(1, 5, 3, reject=True))
    book.note_message(vote(1, 6, 3))
    with pytest.raises(InvariantError, match="1 voted in term 5 for 2 and for 3"):
        book.note_message(vote(1, 5, 3))


def test_one_leader_a_term() -> None:
    book = SharedHistory()
    book.note_leader(make_leader(1, 3))
    with pytest.raises(InvariantError, match="term 4 has two leaders, 1 and 2"):
        book.note_leader(make_leader(2, 3))


def test_a_leader_has_what_earlier_terms_committed() -> None:
    book = SharedHistory()
    leader = make_leader(1, 3, 4)  # of term 5
    leader.log.commit_to(3)
    book.note_commits(leader)
    book.note_leader(leader)
    with pytest.raises(InvariantError, match="leads term 6 without entry 3 of term 4"):
        book.note_leader(make_leader(2, 3, 5))


def test_a_candidate_that_stood_still_may_win_an_old_term_without_what_later_ones_committed() -> None:
    book = SharedHistory()
    leader = make_leader(1, 3, 5)
    leader.log.commit_to(3)
    book.note_commits(leader)
    book.note_leader(leader)
    book.note_leader(make_leader(2, 3))


def test_what_is_committed_is_the_same_entry_to_everybody() -> None:
    book = SharedHistory()
    leader = make_leader(1, 3, 4)
    leader.log.commit_to(3)
    book.note_commits(leader)
    book.check_committed(2, 3, 4)
    with pytest.raises(InvariantError, match="2 takes entry 3 of term 2 for committed"):
        book.check_committed(2, 3, 2)
    with pytest.raises(InvariantError, match="2 takes 4 for committed, the cluster committed 3"):
        book.check_committed(2, 4, 4)


def test_an_index_means_one_entry_and_one_answer() -> None:
    book = SharedHistory()
    book.note_applied(1, Entry(1, 1, 0, b"a"), 77, Answer(2, b""))
    book.note_applied(2, Entry(1, 1, 0, b"a"), 77, Answer(2, b""))
    book.note_applied(3, Entry(1, 1, 0, b"a"), 77, None)
    with pytest.raises(InvariantError, match="others"):
        book.note_applied(2, Entry(1, 1, 0, b"b"), 78, None)
    with pytest.raises(InvariantError, match="elsewhere"):
        book.note_applied(4, Entry(1, 1, 0, b"a"), 77, Answer(3, b""))
    with pytest.raises(InvariantError, match="after 1"):
        book.note_applied(4, Entry(1, 3, 0, b"a"), 77, None)


def test_the_order_is_that_of_the_log() -> None:
    book = SharedHistory()
    book.authors = {77: 1, 78: 2}
    book.note_applied(1, Entry(1, 1, 0, b"a"), 78, None)
    book.note_applied(1, Entry(1, 2, 0, b"b"), 77, None)
    book.note_applied(2, Entry(1, 1, 0, b"a"), 78, None)
    assert book.order == [2, 1] and book.last_index == 2


def test_logs_that_part_and_meet_again_do_not_match() -> None:
    check_logs_match(make_log(1, 1, 2), make_log(1, 1, 3, 3))
    check_logs_match(make_log(), make_log(1))
    with pytest.raises(InvariantError, match="index 3"):
        check_logs_match(make_log(1, 1, 3), make_log(1, 2, 3))
