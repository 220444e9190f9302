"""Builds the HTTP endpoints of the peer port: leases, promotions, hashes, versions, the member list.

Upstream: etcdserver/api/etcdhttp/peer.go, lease/leasehttp.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from functools import partial

from starlette.requests import Request
from starlette.responses import JSONResponse, PlainTextResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp

from etcdkit.api.ops.peer import build_peer_app
from etcdkit.api.ops.peer_leases import lease_routes
from etcdkit.api.ops.peer_members import PeerHandlers, Promoter, member_routes
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.base.ids import format_id
from etcdkit.embed.auto_join.survey import survey_route
from etcdkit.embed.self_repair.donor import Donor
from etcdkit.embed.start.peers import encode_fields
from etcdkit.server.leases.revocation_delay import SETTLED_TERM_PATH
from etcdkit.server.membership.leader_placement import RANK_PATH
from etcdkit.server.membership.peer_requests import HASH_STEPS_PATH, PromoterUnknown
from etcdkit.server.membership.v2_agreement import V2_INDEX_PATH
from etcdkit.server.server import Server
from etcdkit.server.space.new_history import NEW_HISTORY_PATH
from etcdkit.state.members import Member


def build_peer_api(
    server: Server,
    founders: Sequence[str] = (),
    token: str | None = None,
    *,
    identifies_members: bool = False,
    is_network_trusted: bool = False,
    told: Mapping[str, str] = frozendict(),
) -> ASGIApp:
    """Return the application for requests of other members.

    `founders`, `token`: see `auto_join.survey`. `identifies_members`: see `peer_access`. `told`: see `restore_notice`.
    """

    async def list_members() -> Sequence[dict[str, object]]:
        await server.replay.wait_ended()
        return _records(server.membership.get_members())

    # Also with the feature gate off: a member without a status counts as a witness.
    reports_status = server.settings.self_repair or server.store_trust.is_unconfirmed_copy
    handlers = _build_handlers(server, identifies_members=identifies_members)
    return build_peer_app(
        lambda: server.membership.describe_versions(is_replaying=server.replay.is_running),
        format_id(server.cluster_id),
        list_members,
        [
            *lease_routes(server.leases.primary),
            *member_routes(handlers, server.log),
            survey_route(founders, token),
            *(Donor(server).routes if reports_status else ()),
            *_build_report_routes(server, is_network_trusted=is_network_trusted),
        ],
        encode_fields(told),
    )


def _build_handlers(server: Server, *, identifies_members: bool) -> PeerHandlers:
    async def promote(member_id: int, promoter: Promoter) -> Sequence[dict[str, object]]:
        check_user = partial(_check_promoter, server, promoter, identifies_members=identifies_members)
        return _records(await server.cluster.reconfiguration.promote_as_leader(member_id, check_user))

    async def is_downgrading() -> bool:
        await server.service.wait_linearizable()
        return bool(server.membership.downgrade_target)

    return PeerHandlers(
        cluster_id=server.cluster_id,
        member_id=server.member_id,
        term=lambda: server.state.applier.term,
        promote=promote,
        hash_kv=server.upkeep.maintenance.hash_kv,
        hash_for_comparison=server.upkeep.hash_for_comparison,
        is_downgrading=is_downgrading,
    )


def _build_report_routes(server: Server, *, is_network_trusted: bool) -> list[Route]:
    """Return the routes that report one value each. Upstream has none of them."""

    async def report_rank(request: Request) -> Response:
        await server.replay.wait_ended()
        return PlainTextResponse(str(server.cluster.leader_placement.told_rank))

    async def report_settled_term(request: Request) -> Response:
        return PlainTextResponse(server.revocations.describe_settled_term())

    async def report_v2_index(request: Request) -> Response:
        try:
            return PlainTextResponse(str(await server.v2_keys.agreement.read_index()))
        except EtcdError as error:
            return PlainTextResponse(error.text, 503)

    async def report_hash_steps(request: Request) -> Response:
        return PlainTextResponse(str(server.upkeep.maintenance.hash_steps_total))

    async def report_new_history(request: Request) -> Response:
        return PlainTextResponse(server.upkeep.space.history.answer)

    async def report_trust(request: Request) -> Response:
        """For `etcdctl doctor`, which may run inside the firewall."""
        return JSONResponse(is_network_trusted)

    return [
        Route(RANK_PATH, report_rank),
        Route(SETTLED_TERM_PATH, report_settled_term),
        Route(V2_INDEX_PATH, report_v2_index),
        Route(HASH_STEPS_PATH, report_hash_steps),
        Route(NEW_HISTORY_PATH, report_new_history),
        Route("/trusted-network", report_trust),
    ]


def _check_promoter(server: Server, promoter: Promoter, *, identifies_members: bool) -> None:
    """Raise PromoterUnknown or PermissionDenied, unless the request may change the members."""
    auth = server.auth
    if not auth.is_enabled:
        return
    if not promoter.token and promoter.has_peer_certificate and identifies_members:
        return  # That member has checked its client. Upstream does not understand PromoterUnknown.
    user = auth.find_token(promoter.token) if promoter.token else None
    if user is None:
        raise PromoterUnknown
    if not auth.is_admin(user):
        raise PermissionDenied


def _records(members: Iterable[Member]) -> list[dict[str, object]]:
    """Return each member as its JSON object."""
    return [json.loads(member.to_json()) for member in members]
