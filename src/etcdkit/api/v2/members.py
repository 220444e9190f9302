"""/v2/members and /v2/machines: the member list, and changes to it.

    GET /v2/members, /v2/members/leader      POST /v2/members      PUT DELETE /v2/members/ID      GET /v2/machines

While authentication of the v2 API is on, changes need a user with the role `root`. Users of the v3 API do not exist
here: while v3 authentication is on, membership cannot be changed through this API. etcd allows it to every client.

Upstream: etcdserver/api/v2http/client.go (membersHandler, machinesHandler).
"""

import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from etcdkit.api.gateway.go_json import JsonError, Number, kind_name, parse_whole
from etcdkit.api.ops.responses import NOT_FOUND_TEXT
from etcdkit.api.v2.access import V2Access
from etcdkit.api.v2.auth_records import User
from etcdkit.api.v2.exchange import (
    HttpResponse,
    Refusal,
    json_line_response,
    message_response,
    method_refusal,
    text_refusal,
)
from etcdkit.api.v2.unauthorized import Unauthorized
from etcdkit.base.errors import EtcdError, MemberExist, MemberNotFound, PeerURLExist
from etcdkit.base.go.urls import read_urls
from etcdkit.base.ids import format_id
from etcdkit.server.membership.leader_view import LeaderView
from etcdkit.server.membership.reconfiguration import PeersForbidden, Reconfiguration
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.v2store.codec import encode_string
from etcdkit.transport.http1.plain import HttpRequest

MEMBERS_PATH: Final = "/v2/members"
MACHINES_PATH: Final = "/v2/machines"
JSON_TYPE: Final = "application/json"
# The texts of 3.4's membership package, which differ from those of the v3 API.
_CONFLICTS: Final[dict[type[EtcdError], str]] = {
    MemberExist: "membership: ID exists",
    PeerURLExist: "membership: peerURL exists",
}
_ID: Final = re.compile(r"[0-9a-fA-F]+")
_ID_END: Final = 1 << 64


class MembersHandler:
    """The handler of one member."""

    def __init__(
        self,
        membership: ClusterMembership,
        reconfiguration: Reconfiguration,
        leader: LeaderView,
        access: V2Access,
        *,
        is_authentication_on: Callable[[], bool],
    ) -> None:
        self._membership = membership
        self._reconfiguration = reconfiguration
        self._leader = leader
        self._access = access
        self._is_authentication_on = is_authentication_on
        self._cluster_field = f"X-Etcd-Cluster-Id: {format_id(membership.cluster_id)}\r\n".encode()

    async def handle_members(self, request: HttpRequest) -> HttpResponse:
        """Answer a request to /v2/members or a path below it."""
        if request.method not in ("GET", "POST", "DELETE", "PUT"):
            return method_refusal("GET,POST,DELETE,PUT")
        name = request.path.removeprefix(MEMBERS_PATH).removeprefix("/")
        try:
            if request.method == "GET":
                response = self._show(name)
            else:
                response = await self._change(request, name)
        except Unauthorized as error:
            return message_response(401, error.text)
        except Refusal as refusal:
            response = refusal.response
        except EtcdError:  # the v2 API gives no details
            response = message_response(500, "Internal Server Error")
        response.fields += self._cluster_field
        return response

    async def handle_machines(self, request: HttpRequest) -> HttpResponse:
        """Return all client URLs as text."""
        if request.path != MACHINES_PATH:
            return text_refusal(404, NOT_FOUND_TEXT)
        if request.method not in ("GET", "HEAD"):
            return method_refusal("GET,HEAD")
        urls = sorted(url for member in self._membership.get_members() for url in member.client_urls)
        return HttpResponse(200, b"Content-Type: text/plain; charset=utf-8\r\n", ", ".join(urls).encode())

    def _show(self, name: str) -> HttpResponse:
        if not name:
            members = ",".join(map(_encode_member, self._membership.get_members()))
            return json_line_response(200, f'{{"members":[{members}]}}')
        if name != "leader":
            return message_response(404, "Not found")
        leader = self._membership.find_member(self._leader.leader_id)
        if leader is None:
            return message_response(503, "During election")
        return json_line_response(200, _encode_member(leader))

    def _check(self, request: HttpRequest, login: User | None) -> None:
        if self._is_authentication_on():
            raise Unauthorized
        self._access.check_root(request, login)

    async def _change(self, request: HttpRequest, name: str) -> HttpResponse:
        """Add, remove or update a member. Raise Refusal, EtcdError."""
        check = partial(self._check, request, await self._access.log_in(request))
        check()
        if request.method == "POST":
            return await self._add(self._read_peer_urls(request))
        member_id = _read_id(name)
        try:
            if request.method == "DELETE":
                await self._reconfiguration.remove_member(member_id, check)
            else:
                await self._update(member_id, self._read_peer_urls(request))
        except MemberNotFound:
            if not self._membership.is_removed(member_id):
                raise Refusal(message_response(404, f"No such member: {format_id(member_id)}")) from None
            if request.method == "DELETE":
                text = f"Member permanently removed: {format_id(member_id)}"
                raise Refusal(message_response(410, text)) from None
            raise
        return HttpResponse(204, b"")

    async def _add(self, urls: Sequence[str]) -> HttpResponse:
        try:
            newcomer, _ = await self._reconfiguration.add_member(urls, is_learner=False)
        except (MemberExist, PeerURLExist) as error:
            raise Refusal(message_response(409, _CONFLICTS[type(error)])) from None
        except PeersForbidden as error:
            raise Refusal(message_response(409, error.text)) from None
        return json_line_response(201, _encode_member(newcomer))

    async def _update(self, member_id: int, urls: Sequence[str]) -> None:
        try:
            await self._reconfiguration.update_member(member_id, urls)
        except PeerURLExist as error:
            raise Refusal(message_response(409, _CONFLICTS[type(error)])) from None

    def _read_peer_urls(self, request: HttpRequest) -> Sequence[str]:
        """Return the URLs of {"peerURLs": [...]}. Raise Refusal."""
        content_type = request.headers.get(b"content-type", b"").decode("latin-1").partition(";")[0]
        if content_type != JSON_TYPE:
            text = f"Bad Content-Type {content_type}, accept application/json"
            raise Refusal(message_response(415, text))
        try:
            return read_urls(_find_peer_urls(parse_whole(request.body.decode("utf-8", "replace"))))
        except ValueError as error:  # includes JsonError
            raise Refusal(message_response(400, str(error))) from None


def _find_peer_urls(value: object) -> list[str]:
    """Return the value of "peerURLs". Raise JsonError with Go's text."""
    if value is None:
        return []
    if not isinstance(value, dict):
        wanted = 'value of type struct { PeerURLs []string "json:\\"peerURLs\\"" }'
        raise JsonError(f"json: cannot unmarshal {_kind(value)} into Go {wanted}")
    urls = next((urls for name, urls in value.items() if name.lower() == "peerurls"), None)
    if urls is None:
        return []
    if not isinstance(urls, list):
        raise JsonError(f"json: cannot unmarshal {_kind(urls)} into Go struct field .peerURLs of type []string")
    for url in urls:
        if not isinstance(url, str) or isinstance(url, Number):
            raise JsonError(f"json: cannot unmarshal {_kind(url)} into Go struct field .peerURLs of type string")
    return urls


def _kind(value: object) -> str:
    return "number" if isinstance(value, Number) else kind_name(value)


def _read_id(name: str) -> int:
    """Return a member's id. Raise Refusal."""
    if not name:
        raise Refusal(method_refusal())
    if not _ID.fullmatch(name) or int(name, 16) >= _ID_END:
        raise Refusal(message_response(404, f"No such member: {name}"))
    return int(name, 16)


def _encode_member(member: Member) -> str:
    peer_urls, client_urls = (",".join(map(encode_string, urls)) for urls in (member.peer_urls, member.client_urls))
    return (
        f'{{"id":"{format_id(member.id)}","name":{encode_string(member.name)},'
        f'"peerURLs":[{peer_urls}],"clientURLs":[{client_urls}]}}'
    )
