"""Failover in virtual time: how long clients wait, and what is retried. Each run also gets the simulator's checks."""

from dataclasses import replace

import pytest

from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry, Message
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.raft.constants import MSG_PROP, MSG_TIMEOUT_NOW
from etcdkit.state.alarm import NOSPACE
from etcdkit.state.members.change import remove_change
from etcdkit.state.request.proposal import PUT
from sim.workloads.requests import OK, LeaseGrant, Range, Renew, V2Call
from sim.world import process
from tests.sim.scripted import FOREVER_SECONDS, ScriptedRun, script
from tests.sim.steps import seconds_until_ok

pytestmark = pytest.mark.slow

# Far below the election timeout of 1 s.
AT_ONCE_SECONDS = 0.3


def play(scenario, **settings):
    scenario = script(**{"pre_vote": True, "check_quorum": True, **settings})(scenario)
    for seed in range(2):
        assert ScriptedRun(scenario, seed).find_fault() == ""


def is_proposal(message):
    return message.type == MSG_PROP


def retries(member):
    return member.server.raft_loop.proposals_retried


def transfer(run, old, new):
    old.server.raft.transfer_leader(new.member_id)
    old.server.raft_loop.schedule()
    run.wait(lambda: new.server.raft.is_leader)


def send_each_kind(run, member):
    requests = run.new_put(), V2Call("PUT", "k", f"v{member.member_id}"), Range(b"k"), Renew(1)
    return [run.send(member, request) for request in requests]


def turn_gate_off(monkeypatch, *numbers):
    right = process._server_settings

    def settings(of_run, number, *others):
        return replace(right(of_run, number, *others), fast_failover=number not in numbers)

    monkeypatch.setattr(process, "_server_settings", settings)


@pytest.mark.parametrize("members", [3, 5])
def test_a_killed_leader_is_replaced_at_once(members):
    def scenario(run):
        leader, *followers = run.wait_idle()
        run.ask(leader, LeaseGrant(1, 5))
        term = leader.server.raft.term
        run.cluster.crash(leader.member_id, power=False)
        operations = [operation for follower in followers for operation in send_each_kind(run, follower)]
        assert seconds_until_ok(run, *operations) < AT_ONCE_SECONDS
        assert run.cluster.leader().server.raft.term == term + 1

    play(scenario, members=members)


def test_requests_at_a_paused_leader_go_to_the_next_one_as_soon_as_it_leads():
    def scenario(run):
        leader, first, second = run.wait_idle()
        run.ask(leader, LeaseGrant(1, 5))
        leader.loop.pause()
        operations = send_each_kind(run, first) + send_each_kind(run, second)
        run.wait(lambda: first.server.raft.is_leader or second.server.raft.is_leader)
        assert seconds_until_ok(run, *operations) < 0.1
        assert retries(first) == retries(second) == 2

    play(scenario)


def test_a_leader_with_a_frozen_disk_hands_over():
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        run.ask(leader, LeaseGrant(1, 5))
        leader.hang(FOREVER_SECONDS, with_store=True)
        run.put(follower)
        assert seconds_until_ok(run, run.send(follower, Renew(1))) < 1.5

    play(scenario)


def test_a_failed_transfer_is_retried_with_backoff():
    def scenario(run):
        leader, *followers = run.wait_idle()
        leader.hang(FOREVER_SECONDS, with_store=True)
        run.put(followers[0])
        pauses = []
        with run.holding(lambda message: message.type == MSG_TIMEOUT_NOW) as held:
            while sum(pauses) < 13:
                held.clear()
                began = run.schedule.now
                run.wait(lambda: held)
                if run.schedule.now - began > 2:  # otherwise the same attempt asks the next voter
                    pauses.append(run.schedule.now - began)
        assert pauses == pytest.approx([1 + 2, 1 + 4, 1 + 8], abs=0.5)
        run.wait(lambda: any(follower.server.raft.is_leader for follower in followers))

    play(scenario)


def test_a_deposed_leader_retries_its_own_entries_in_their_order():
    def scenario(run):
        old, new, _ = run.wait_idle()
        run.isolate(old)
        puts = [run.append(old, old) for _ in range(3)]
        run.elect(new)
        run.reconnect()
        run.wait(lambda: not old.server.raft.is_leader)
        puts.append(run.send(old, run.new_put()))
        seconds_until_ok(run, *puts)
        assert [put.revision for put in puts] == [2, 3, 4, 5]

    play(scenario, pre_vote=False, check_quorum=False)


def test_a_backlog_is_retried_in_batches_and_new_writes_pass_it():
    def scenario(run):
        old, new, follower = run.wait_idle()
        with run.holding(is_proposal) as held:
            backlog = [run.send(follower, run.new_put()) for _ in range(7)]
            run.wait(lambda: sum(len(message.entries) for message in held) == 7)
            held.clear()
            transfer(run, old, new)
            run.sleep(0.3)
        assert [len(message.entries) for message in held] == [2, 2, 1]
        run.put(follower)
        run.deliver(*held)
        run.wait(lambda: sum(put.outcome == OK for put in backlog) == 5)
        run.sleep(3 * run.settings.sync_seconds)
        assert retries(follower) == 7  # the second batch waits for no tick
        seconds_until_ok(run, *backlog)

    play(scenario, value_bytes=400_000)


def test_a_retry_that_is_lost_in_a_second_leader_change_is_retried():
    def scenario(run):
        first, second, follower = run.wait_idle()
        with run.holding(is_proposal) as held:
            put = run.send(follower, run.new_put())
            run.wait(lambda: held)
            transfer(run, first, second)
            run.wait(lambda: len(held) == 2)
        transfer(run, second, first)
        run.deliver(*held)
        seconds_until_ok(run, put)
        assert retries(follower) == 2

    play(scenario)


@pytest.mark.parametrize("case", ["cancelled", "client gone", "timed out", "membership change", "alarm"])
def test_what_is_not_retried(case):
    def scenario(run):
        old, new, follower = run.wait_idle()
        server, tasks = follower.server, []
        with run.holding(is_proposal) as held:
            if case == "membership change":
                run.cluster.add_member(follower, is_learner=True)
            elif case == "alarm":
                follower.loop.enter(server.service.raise_alarm, NOSPACE)
            elif case == "timed out":
                run.send(follower, run.new_put())
                run.sleep(8.0)
            else:
                call = server.service.call(PUT, PutRequest(key=b"k"), is_wanted=lambda: case != "client gone")
                follower.loop.enter(lambda: tasks.append(server.tasks.start_request(call, lambda error: None)))
            run.wait(lambda: held)
        if case == "cancelled":
            tasks[0].cancel()
        index = server.raft.last_index
        transfer(run, old, new)
        run.sleep(1.0)
        assert (retries(follower), server.raft.last_index) == (0, index + 1)

    play(scenario)


def test_a_proposal_that_was_never_sent_is_retried_within_the_term():
    def scenario(run):
        _, follower, _ = run.wait_idle()
        network = run.cluster.network
        send = network.send
        network.send = lambda message: follower.report_unsent(message) if is_proposal(message) else send(message)
        put = run.send(follower, run.new_put())
        run.cluster.add_member(follower, is_learner=True)
        run.sleep(0.5)
        assert 3 <= retries(follower) <= 5 and run.trace.counts["refuse"] == 1
        network.send = send
        assert seconds_until_ok(run, put) < AT_ONCE_SECONDS

    play(scenario)


@pytest.mark.parametrize("is_aborted", [True, False])
def test_proposals_outlive_a_leader_transfer(monkeypatch, is_aborted):
    turn_gate_off(monkeypatch, 3)  # it proposes as upstream does

    def scenario(run):
        leader, *_ = run.wait_idle()
        members = old, _, upstream = list(run.cluster.running())
        transfer(run, leader, old)
        run.wait_idle()
        with run.holding(lambda message: message.type == MSG_TIMEOUT_NOW) as held:
            old.server.raft.transfer_leader(upstream.member_id)
            puts = [run.send(member, run.new_put()) for member in members]
            run.sleep(0.2)
            if not is_aborted:
                run.deliver(*held)
            assert seconds_until_ok(run, *puts) < (1.0 if is_aborted else AT_ONCE_SECONDS)
        assert old.server.raft.is_leader == is_aborted

    play(scenario)


def test_a_follower_forwards_a_proposal_with_its_term():
    """No member sends this message to a follower. Upstream panics."""

    def scenario(run):
        leader, follower, other = run.wait_idle()
        term = leader.server.raft.term
        with run.holding(is_proposal) as held:
            run.deliver(Message(MSG_PROP, to=follower.member_id, from_=other.member_id, term=term, entries=[Entry()]))
            run.wait(lambda: held)
        assert [(message.to, message.term) for message in held] == [(leader.member_id, term)]

    play(scenario)


@pytest.mark.parametrize("members", [3, 5])
def test_a_minority_that_is_refused_does_not_depose_the_leader(members):
    def scenario(run):
        leader, *followers = run.wait_idle()
        term, network = leader.server.raft.term, run.cluster.network
        for follower in followers[: members // 2]:
            network.cut.add((leader.member_id, follower.member_id))
            network.refuse(leader.member_id, follower.member_id)
        run.sleep(3.0)
        run.reconnect()
        assert [member.server.raft.term for member in run.wait_idle()] == [term] * members

    play(scenario, members=members)


@pytest.mark.parametrize("without", ["gate", "pre-vote"])
def test_the_election_timeout_stays(monkeypatch, without):
    if without == "gate":
        turn_gate_off(monkeypatch, 1, 2, 3)

    def scenario(run):
        leader, follower, _ = run.wait_idle()
        run.cluster.crash(leader.member_id, power=False)
        put = run.send(follower, run.new_put())
        run.sleep(0.7)
        assert follower.server.raft.leader_id == leader.member_id
        run.sleep(8.0)
        assert (put.outcome == OK) == (without == "pre-vote")

    play(scenario, pre_vote=without == "gate")


@pytest.mark.parametrize("asked", [0, 1], ids=["leader", "follower"])
def test_a_leader_hands_over_before_its_removal(asked):
    def scenario(run):
        members = leader, follower, _ = run.wait_idle()
        run.cluster.remove_member(members[asked], leader.member_id)
        run.wait(lambda: not leader.server.raft.is_leader)
        assert not leader.server.membership.is_removed(leader.member_id)
        assert seconds_until_ok(run, run.send(follower, run.new_put())) < AT_ONCE_SECONDS
        run.wait(lambda: leader.is_removed and run.trace.counts["done"])

    play(scenario)


def test_removals_of_several_members_do_not_pass_the_leadership_around_for_ever():
    def scenario(run):
        members = leader, follower, _ = run.wait_idle()
        term = leader.server.raft.term
        entries = []
        for member in members:
            change = remove_change(member.member_id)
            change.id = member.member_id
            entries.append(Entry(0, 0, ENTRY_CONF_CHANGE, change.SerializeToString()))

        run.deliver(Message(type=MSG_PROP, from_=follower.member_id, to=leader.member_id, entries=entries))
        run.sleep(10.0)

        # One transfer for each removal, and an election if the last one leads to the removed member.
        assert follower.server.raft.term <= term + len(members) + 1
        assert follower.server.membership.get_removed_ids() == [leader.member_id]

    play(scenario)


def test_followers_replace_a_removed_leader_that_did_not_hand_over(monkeypatch):
    turn_gate_off(monkeypatch, 1)

    def scenario(run):
        upstream, follower, _ = run.cluster.running()
        transfer(run, run.wait_idle()[0], upstream)
        run.wait_idle()
        run.cluster.remove_member(follower, upstream.member_id)
        run.wait(lambda: run.trace.counts["done"])
        assert seconds_until_ok(run, run.send(follower, run.new_put())) < AT_ONCE_SECONDS

    play(scenario)
