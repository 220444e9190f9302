"""The state machine of a member, as it is built from its files."""

from pathlib import Path

from etcdkit.pb.rpc_pb2 import LeaseGrantRequest, PutRequest
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import open_member


def test_a_restart_finds_keys_leases_and_members(tmp_path: Path) -> None:
    async def first_run() -> None:
        async with open_member(tmp_path) as member:
            await member.elect()
            await member.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))
            await member.service.call(kinds.PUT, PutRequest(key=b"a", lease=7))
            assert member.metrics.lease_ttl_total.count == 1

    async def second_run() -> None:
        async with open_member(tmp_path, is_started=False) as member:
            state = member.state
            assert (state.store.keys_total, state.lessor.keys_of(7)) == (1, [b"a"])
            await member.start_without_timers()
            await until(lambda: member.raft.applied_index == member.raft.committed_index)
            assert state.store.current_revision == 2, "no entry is applied twice"
            assert [one.id for one in state.membership.get_members()] == [member.member_id]

    run(first_run())
    run(second_run())


def test_the_settings_reach_the_parts(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False, election_timeout_ms=6_000) as member:
            # Upstream: the shortest lease lasts one and a half election timeouts.
            assert member.state.lessor.grant(1, 1).ttl == 9

    run(scenario())
