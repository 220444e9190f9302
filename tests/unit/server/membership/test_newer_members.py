"""No v2 request enters the log while a member of etcd 3.6 or later is known."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from etcdkit.pb.membership_pb2 import ClusterMemberAttrSetRequest, DowngradeInfoSetRequest
from etcdkit.server.membership.newer_members import V2Unsupported
from etcdkit.server.membership.publisher import MembershipPublisher, attributes_path
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.members import Member
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store.requests import RequestV2
from tests.support.event_loop import run
from tests.support.server.member_on_disk import open_member

OTHER = Member(id=0xB2, peer_urls=("http://127.0.0.1:1",), name="other", is_learner=True)


@asynccontextmanager
async def beside_another(directory):
    """A leader whose membership has OTHER; the test says what the transport knows of its version."""
    async with open_member(directory) as member:
        await member.elect()
        versions = {member.member_id: "", OTHER.id: ""}
        member.membership.add_member(OTHER, mirror=False)
        member.peers.newer._version_of = versions.get
        yield member, versions


def put(member, path="/1/a", expire_ns=0):
    request = RequestV2("PUT", path, "v")
    request.expire_ns = expire_ns
    return asyncio.ensure_future(member.v2_keys.call(request, recheck=always_permitted))


@pytest.mark.parametrize(
    ("version", "is_refused"), [("3.6.0-rc.1", True), ("4.0.0", True), ("3.5.37", False), ("", False), ("x", False)]
)
def test_only_a_version_that_is_known_to_be_newer_refuses(tmp_path, version, is_refused):
    async def scenario():
        async with beside_another(tmp_path) as (member, versions):
            versions[OTHER.id], index = version, member.raft.last_index
            if is_refused:
                with pytest.raises(V2Unsupported, match=rf"member b2 \(other\), which runs etcd {version}"):
                    await put(member)
            else:
                await put(member)
            assert member.raft.last_index == index + (not is_refused)

    run(scenario())


def test_during_a_downgrade_from_3_6_a_silent_member_refuses(tmp_path):
    async def scenario():
        async with beside_another(tmp_path) as (member, versions):
            member.membership.set_downgrade("3.5.0", mirror=False)
            with pytest.raises(V2Unsupported, match=r"member b2 \(other\), which may still run.*or remove it"):
                await put(member)

            versions[OTHER.id] = "3.5.37"
            await put(member)
            versions[OTHER.id] = ""
            member.membership.set_downgrade("3.4.0", mirror=False)
            await put(member)

    run(scenario())


def test_a_silent_member_refuses_after_the_downgrade_has_ended_and_a_restart(tmp_path):
    async def scenario():
        async with open_member(tmp_path) as member:
            await member.elect()
            for request in (DowngradeInfoSetRequest(enabled=True, ver=b"3.5.0"), DowngradeInfoSetRequest()):
                await member.service.call(kinds.DOWNGRADE_INFO_SET, request)
        async with beside_another(tmp_path) as (member, _):
            assert not member.membership.downgrade_target
            with pytest.raises(V2Unsupported, match="may still run"):
                await put(member)

    run(scenario())


def test_a_silent_member_refuses_if_it_last_published_itself_as_3_6(tmp_path):
    async def scenario():
        async with beside_another(tmp_path) as (member, _):
            await member.service.call(kinds.CLUSTER_MEMBER_ATTR_SET, ClusterMemberAttrSetRequest(member_ID=OTHER.id))
            member.state.v2store.recovery(member.state.v2store.dump())  # as a restart from a snapshot does
            with pytest.raises(V2Unsupported, match="may still run"):
                await put(member)

            await member.service.propose_v2_put(attributes_path(OTHER.id), OTHER.attributes_json())
            await put(member)
            assert member.state.v2store.find_value("/1/a") == "v"

    run(scenario())


@pytest.mark.slow
def test_a_request_waits_for_the_first_answer_but_not_for_ever(tmp_path):
    async def scenario():
        async with beside_another(tmp_path) as (member, versions):
            versions[OTHER.id] = None
            waiting = put(member)
            await asyncio.sleep(0)
            versions[OTHER.id] = "3.6.18"
            with pytest.raises(V2Unsupported):
                await waiting

            versions[OTHER.id] = None
            await put(member)

    run(scenario())


def test_keys_expire_only_when_the_newer_member_has_gone(tmp_path):
    async def scenario():
        async with beside_another(tmp_path) as (member, versions):
            await put(member, expire_ns=member.v2_keys.wall_ns() + 1)
            for version in ("3.6.18", None):
                versions[OTHER.id] = version
                member.v2_keys.propose_sync()
                await member.wait_quiet()
                assert member.state.v2store.has_ttl_keys()

            versions[OTHER.id] = "3.6.18"
            member.membership.remove_member(OTHER.id, mirror=False)
            member.v2_keys.propose_sync()
            await member.wait_quiet()
            assert not member.state.v2store.has_ttl_keys()

    run(scenario())


@pytest.mark.parametrize(
    ("version", "entries"),
    [("3.4.23", [kinds.V2] * 2), ("3.7.1", [kinds.CLUSTER_MEMBER_ATTR_SET, kinds.CLUSTER_VERSION_SET])],
)
def test_attributes_and_version_are_proposed_as_the_other_member_takes_them(tmp_path, version, entries):
    async def scenario():
        async with beside_another(tmp_path) as (member, versions):
            versions[OTHER.id] = version
            publisher = MembershipPublisher(member.service, member.peers.newer, member.settings, member.state.v2store)
            await publisher.publish_attributes(Member(id=member.member_id, peer_urls=(), name="n", client_urls=("u",)))
            first = member.state.applier.applied_kind
            await publisher.publish_version("3.5.0")

            assert [first, member.state.applier.applied_kind] == entries
            myself = member.membership.find_member(member.member_id)
            assert (myself.name, myself.client_urls, member.membership.version) == ("n", ("u",), "3.5.0")

    run(scenario())


def test_a_member_catches_up_before_it_chooses_the_form_of_its_attributes(tmp_path, monkeypatch):
    """One that has just joined knows the leader before it knows any member."""

    async def scenario():
        async with open_member(tmp_path) as member:
            await member.elect()
            member.peers.newer._version_of = {member.member_id: "", OTHER.id: "3.7.5"}.get

            async def catch_up(service):
                member.membership.add_member(OTHER, mirror=False)

            monkeypatch.setattr(type(member.service), "wait_linearizable", catch_up)
            publisher = MembershipPublisher(member.service, member.peers.newer, member.settings, member.state.v2store)
            await publisher.publish_attributes(Member(id=member.member_id, peer_urls=(), name="n", client_urls=("u",)))

            assert member.state.applier.applied_kind == kinds.CLUSTER_MEMBER_ATTR_SET

    run(scenario())
