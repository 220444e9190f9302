"""v2 requests of the log: keys of clients, and what members say of themselves."""

from pathlib import Path

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.state.apply.v2_requests import apply_request
from etcdkit.state.v2store import V2Error, V2Event
from etcdkit.state.v2store.requests import RequestV2
from tests.support.event_loop import run
from tests.support.server.member_on_disk import open_member


def test_the_mistake_of_a_client_is_a_result(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            v2store = member.state.v2store
            put, delete = RequestV2("PUT", "/1/a"), RequestV2("DELETE", "/1/b")

            assert isinstance(apply_request(v2store, member.membership, put, mirror=True), V2Event)
            assert isinstance(apply_request(v2store, member.membership, delete, mirror=True), V2Error)

    run(scenario())


def test_the_cluster_version_is_part_of_the_membership(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path) as member:
            request = RequestV2("PUT", "/0/version", "3.5.0")

            assert apply_request(member.state.v2store, member.membership, request, mirror=True) is None
            assert member.membership.version == "3.5.0"
            with pytest.raises(InvariantError):
                apply_request(member.state.v2store, member.membership, RequestV2("PUT", "/0/x"), mirror=True)

    run(scenario())
