"""Cluster requests between members: promote a learner, hash the key-value history, ask whether a downgrade is active.

    POST /members/promote/<decimal id>   members as JSON; 404 unknown, 412 not a learner or too far behind, 408 timeout,
                                         401 no valid token in Authorization, 403 not root (upstream: 500 for both)
    GET  /members/hashkv                 {"revision":N}  ->  {"header":{...},"hash":N,"compact_revision":N}
                                         400 compacted or future revision, 412 wrong cluster
    GET  /downgrade/enabled              true or false

Upstream: etcdserver/api/etcdhttp/peer.go, etcdserver/corrupt.go.
"""

import json
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from etcdkit.api.ops.app import ANY_METHOD
from etcdkit.api.ops.bodies import read_body
from etcdkit.api.ops.middleware import COMMON_NAME
from etcdkit.api.ops.peer_leases import MALFORMED_TEXT, READING_FAILED_TEXT
from etcdkit.api.ops.responses import METHOD_NOT_ALLOWED_TEXT, error_response, json_response, members_response, only_get
from etcdkit.base.errors import (
    Compacted,
    EtcdError,
    FutureRev,
    LearnerNotReady,
    MemberNotFound,
    MemberNotLearner,
    PermissionDenied,
    Timeout,
    TimeoutDueToConnectionLost,
    TimeoutDueToLeaderFail,
)
from etcdkit.base.ids import format_id
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_warn
from etcdkit.server.membership.peer_requests import COMPARISON_HEADER, PromoterUnknown
from etcdkit.state.mvcc.hash_kv import KvHash

CLUSTER_ID_HEADER: Final = "X-Etcd-Cluster-ID"
PROMOTE_PATH: Final = "/members/promote/"
CLUSTER_MISMATCH_TEXT: Final = "cluster ID mismatch"
# The peer port returns the errors of etcd's inner packages; their texts differ from those for clients.
NOT_FOUND_TEXT: Final = "membership: ID not found"
NOT_LEARNER_TEXT: Final = "membership: can only promote a learner member"
COMPACTED_TEXT: Final = "mvcc: required revision has been compacted"
FUTURE_TEXT: Final = "mvcc: required revision is a future revision"
# Upstream's body for errors without a status of their own.
INTERNAL_ERROR_BODY: Final = '{"message":"Internal Server Error"}'
INT64_MAX: Final = (1 << 63) - 1
UINT64_MAX: Final = (1 << 64) - 1

type MemberRecords = Sequence[dict[str, object]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Promoter:
    """Who asks for a promotion."""

    token: bytes  # Of the client whose request is forwarded; may be empty.
    has_peer_certificate: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerHandlers:
    """The functions of this member that the routes call."""

    cluster_id: int
    member_id: int
    term: Callable[[], int]
    promote: Callable[[int, Promoter], Awaitable[MemberRecords]]  # Raises EtcdError. Returns the new members.
    hash_kv: Callable[[int], Awaitable[KvHash]]  # Raises EtcdError.
    hash_for_comparison: Callable[[int], Awaitable[KvHash]]  # Raises EtcdError.
    is_downgrading: Callable[[], Awaitable[bool]]  # A linearizable read. Raises EtcdError.


def member_routes(handlers: PeerHandlers, log: logging.Logger) -> list[BaseRoute]:
    endpoints = _Endpoints(handlers, log)
    return [
        Route(PROMOTE_PATH.rstrip("/"), _redirect_to_promote, methods=ANY_METHOD),
        Route(PROMOTE_PATH + "{member_id:path}", endpoints.promote, methods=ANY_METHOD),
        Route("/members/hashkv", endpoints.hash_kv, methods=ANY_METHOD),
        Route("/downgrade/enabled", endpoints.downgrade_enabled, methods=ANY_METHOD),
    ]


class _Endpoints:
    def __init__(self, handlers: PeerHandlers, log: logging.Logger) -> None:
        self._handlers = handlers
        self._log = log
        self._cluster = {CLUSTER_ID_HEADER: format_id(handlers.cluster_id)}

    async def promote(self, request: Request) -> Response:
        if request.method != "POST":
            return error_response(METHOD_NOT_ALLOWED_TEXT, 405, {"Allow": "POST"})
        text = request.path_params["member_id"]
        member_id = _find_decimal(text)
        if member_id is None:
            return error_response(f"member {text} not found in cluster", 404, self._cluster)
        promoter = Promoter(
            token=request.headers.get("authorization", "").encode("latin-1").removeprefix(b"Bearer "),
            has_peer_certificate=request.scope.get("state", {}).get(COMMON_NAME) is not None,
        )
        try:
            records = await self._handlers.promote(member_id, promoter)
        except EtcdError as error:
            log_warn(self._log, "failed to promote a member", member_id=format_id(member_id), error=error.text)
            return self._refuse_promotion(error)
        return members_response(records, self._cluster[CLUSTER_ID_HEADER])

    def _refuse_promotion(self, error: EtcdError) -> Response:
        if isinstance(error, PromoterUnknown):
            return error_response(error.text, 401, self._cluster)
        if isinstance(error, PermissionDenied):
            return error_response(error.text, 403, self._cluster)
        if isinstance(error, MemberNotFound):
            return error_response(NOT_FOUND_TEXT, 404, self._cluster)
        if isinstance(error, MemberNotLearner):
            return error_response(NOT_LEARNER_TEXT, 412, self._cluster)
        if isinstance(error, LearnerNotReady):
            return error_response(error.text, 412, self._cluster)
        if isinstance(error, Timeout | TimeoutDueToLeaderFail | TimeoutDueToConnectionLost):
            return error_response(error.text, 408, self._cluster)
        return Response(
            INTERNAL_ERROR_BODY, status_code=500, headers={"Content-Type": "application/json", **self._cluster}
        )

    async def hash_kv(self, request: Request) -> Response:
        refusal = only_get(request)
        if refusal is not None:
            return refusal
        asker = request.headers.get(CLUSTER_ID_HEADER, "")
        if asker and asker != format_id(self._handlers.cluster_id):
            return error_response(CLUSTER_MISMATCH_TEXT, 412)
        body = await read_body(request)
        if body is None:
            return error_response(READING_FAILED_TEXT, 400)
        revision = _find_revision(body)
        if revision is None:
            log_warn(self._log, "failed to unmarshal request")
            return error_response(MALFORMED_TEXT, 400)
        is_comparison = COMPARISON_HEADER in request.headers
        try:
            result = await (self._handlers.hash_for_comparison if is_comparison else self._handlers.hash_kv)(revision)
        except EtcdError as error:
            text = _inner_text(error)
            log_warn(self._log, "failed to get hashKV", requested_revision=revision, error=text)
            return error_response(text, 400)
        except StorageError as error:  # the member reports it, and exits
            return error_response(str(error), 500)
        response = json_response(self._describe(result))
        response.headers[CLUSTER_ID_HEADER] = self._cluster[CLUSTER_ID_HEADER]
        return response

    def _describe(self, result: KvHash) -> str:
        header = {
            "cluster_id": self._handlers.cluster_id,
            "member_id": self._handlers.member_id,
            "revision": result.revision,
            "raft_term": self._handlers.term(),
        }
        record: dict[str, object] = {"header": header, "hash": result.hash, "compact_revision": result.compact_revision}
        # Go leaves out fields that are zero.
        return json.dumps({name: value for name, value in record.items() if value}, separators=(",", ":"))

    async def downgrade_enabled(self, request: Request) -> Response:
        refusal = only_get(request)
        if refusal is not None:
            return refusal
        try:
            is_enabled = await self._handlers.is_downgrading()
        except EtcdError as error:
            return error_response(error.text, 500, self._cluster)
        return Response("true" if is_enabled else "false", headers={"Content-Type": "text/plain", **self._cluster})


async def _redirect_to_promote(request: Request) -> Response:
    """Redirect as Go's ServeMux does for a path that is registered with a slash at its end."""
    headers = {"Location": PROMOTE_PATH}
    if request.method not in ("GET", "HEAD"):
        return Response(status_code=301, headers=headers)
    body = f'<a href="{PROMOTE_PATH}">Moved Permanently</a>.\n\n' if request.method == "GET" else ""
    return Response(body, status_code=301, headers={"Content-Type": "text/html; charset=utf-8", **headers})


def _find_decimal(text: str) -> int | None:
    return int(text) if text.isascii() and text.isdigit() and len(text) < 21 and int(text) <= UINT64_MAX else None


def _find_revision(body: bytes) -> int | None:
    """Return the revision in a request as Go's encoding/json reads it: name in any case, 0 if it is missing."""
    try:
        record = json.loads(body)
    except ValueError, RecursionError:
        return None
    if record is None:
        return 0
    if not isinstance(record, dict):
        return None
    revision = 0
    for name, value in record.items():
        if name.lower() == "revision" and value is not None:
            if type(value) is not int or not -INT64_MAX - 1 <= value <= INT64_MAX:
                return None
            revision = value
    return revision


def _inner_text(error: EtcdError) -> str:
    if isinstance(error, Compacted):
        return COMPACTED_TEXT
    return FUTURE_TEXT if isinstance(error, FutureRev) else error.text
