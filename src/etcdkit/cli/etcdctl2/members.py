"""The members of a cluster, by requests to /v2/members.

Upstream: client/members.go.
"""

import json
from typing import Any, Final, NamedTuple

from etcdkit.base.go.text import join_escapes
from etcdkit.base.go.urls import read_urls
from etcdkit.cli.etcdctl2.answers import check_message, check_status, read_record, read_strings
from etcdkit.cli.etcdctl2.client import JSON, ClientError, ClientV2, V2ClientRequest
from etcdkit.cli.etcdctl2.keys import clean_path

MEMBERS_PATH: Final = "/v2/members"
NO_ENDPOINTS: Final = "client: no endpoints available"


class ListedMember(NamedTuple):
    id: str
    name: str
    peer_urls: list[str]
    client_urls: list[str]


class V2MembersClient:
    """The member list of the cluster. Every method raises ClientError; `until` is a time of time.monotonic."""

    def __init__(self, client: ClientV2) -> None:
        self._client = client

    def sync(self, until: float) -> None:
        """Make the client use the URLs that the members publish. Also raises UrlError."""
        urls = [url for member in self.list_all(until) for url in member.client_urls]
        if not urls:
            raise ClientError(NO_ENDPOINTS)
        self._client.set_endpoints(urls)

    def list_all(self, until: float) -> list[ListedMember]:
        answer = self._client.ask(V2ClientRequest("GET", MEMBERS_PATH), until)
        check_status(answer, 200)
        return [_read_member(record) for record in read_record(answer).get("members") or []]

    def leader(self, until: float) -> ListedMember:
        answer = self._client.ask(V2ClientRequest("GET", f"{MEMBERS_PATH}/leader"), until)
        check_status(answer, 200)
        return _read_member(read_record(answer))

    def add(self, peer_url: str, until: float) -> ListedMember:
        """Add a member and return it. Also raises UrlError."""
        request = V2ClientRequest("POST", MEMBERS_PATH, body=_peer_urls_json([peer_url]), content_type=JSON)
        answer = self._client.ask(request, until)
        check_status(answer, 201, 409)
        check_message(answer, 201)
        return _read_member(read_record(answer))

    def update(self, member_id: str, peer_urls: list[str], until: float) -> None:
        """Change a member's peer URLs. Also raises UrlError."""
        request = V2ClientRequest("PUT", _path(member_id), body=_peer_urls_json(peer_urls), content_type=JSON)
        answer = self._client.ask(request, until)
        check_status(answer, 204, 404, 409)
        check_message(answer, 204)

    def remove(self, member_id: str, until: float) -> None:
        check_status(self._client.ask(V2ClientRequest("DELETE", _path(member_id)), until), 204, 410)


def _path(member_id: str) -> str:
    return clean_path(f"{MEMBERS_PATH}/{member_id}").rstrip("/")


def _peer_urls_json(urls: list[str]) -> bytes:
    return json.dumps({"peerURLs": read_urls([join_escapes(url) for url in urls])}, separators=(",", ":")).encode()


def _read_member(record: dict[str, Any]) -> ListedMember:
    return ListedMember(
        id=str(record.get("id", "")),
        name=str(record.get("name", "")),
        peer_urls=read_strings(record, "peerURLs"),
        client_urls=read_strings(record, "clientURLs"),
    )
