"""Requests below /v2/members."""

from math import inf

import pytest

from etcdkit.base.go.urls import UrlError
from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.cli.etcdctl2.members import ListedMember, V2MembersClient
from tests.unit.cli.etcdctl2.fake_member import answer, client, member_with

RECORD = {"id": "a1", "name": "n", "peerURLs": ["http://p:1"], "clientURLs": ["http://c:1", "http://d:1"]}


def test_members_are_listed_changed_and_removed() -> None:
    conflict = answer({"message": "no"}, 409)
    with member_with(answer({"members": [RECORD]}), answer(RECORD, 201), conflict, answer(b"", 204)) as member:
        members = V2MembersClient(client(member.url))
        expected = ListedMember("a1", "n", ["http://p:1"], ["http://c:1", "http://d:1"])
        assert members.list_all(inf) == [expected]
        assert members.add("http://p:1", inf) == expected
        with pytest.raises(ClientError, match="^no$"):
            members.update("a1", ["http://q:1", "http://p:1"], inf)
        members.remove("a1", inf)
        with pytest.raises(UrlError):
            members.add("p:1", inf)
    assert member.requests == [
        "GET /v2/members",
        'POST /v2/members {"peerURLs":["http://p:1"]}',
        'PUT /v2/members/a1 {"peerURLs":["http://p:1","http://q:1"]}',
        "DELETE /v2/members/a1",
    ]


def test_the_client_goes_over_to_what_members_publish() -> None:
    with member_with(answer({"members": [RECORD]}), answer({"members": []})) as member:
        asked = client(member.url)
        V2MembersClient(asked).sync(inf)
        assert sorted(asked.endpoints) == ["http://c:1", "http://d:1"]
        with pytest.raises(ClientError, match="^client: no endpoints available$"):
            V2MembersClient(client(member.url)).sync(inf)
