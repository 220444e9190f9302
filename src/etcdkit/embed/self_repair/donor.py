"""The donor: sends its whole state to a member that repairs itself. It needs no leader.

    member -> donor    POST /self-repair   with a nonce    202; 409 not now; 410 the member was removed
    donor -> member    GET  /raft/repair   with the nonce  204 if it has asked
    donor -> member    POST /raft/repair   with the nonce  the snapshot, as for /raft/snapshot

Without peer certificates, anyone can send the first request. So the other two go only to the member's registered URL,
and the store is read only after the second. A running member refuses both; at /raft/snapshot, it would take the donor
for its leader.
"""

import re
from contextlib import closing, suppress
from dataclasses import asdict
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from etcdkit.api.ops.responses import error_response
from etcdkit.base.go.urls import parse_url
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.self_repair.survey import STATUS_PATH
from etcdkit.embed.start.peers import ASK_SECONDS_MAX, CLUSTER_ID_HEADER
from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_SNAP
from etcdkit.server.datadir.peers import UNCONFIRMED, Status
from etcdkit.server.server import Server
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.state.alarm import CORRUPT
from etcdkit.state.members import Member
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.maintenance_rules import Task
from etcdkit.storage.native_format import NATIVE_FORMAT
from etcdkit.transport.peer.client import ANSWER_BODY_BYTES_MAX, PeerFailure
from etcdkit.transport.peer.requests import parse_id
from etcdkit.transport.peer.settings import FORMAT_HEADER
from etcdkit.transport.peer.snapshot_post import post_snapshot

REPAIR_PATH: Final = "/raft/repair"
NONCE_HEADER: Final = "x-etcdkit-repair-nonce"
# Each takes a connection. A real member asks once in some seconds.
CALLBACKS_AT_ONCE_MAX: Final = 8


async def export_state(server: Server, member_id: int, *, is_native: bool) -> tuple[Message, ExportStream]:
    """Return the snapshot for a member, and its database, which the caller must close. Raise JobError or OSError."""
    message = Message(MSG_SNAP, to=member_id, from_=server.member_id)
    export = await server.snapshots.export(message, is_native=is_native)
    message.term = server.raft.term  # not before the export: see rules.py
    return message, export


class Donor:
    """Serves one member at a time."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._sending_to = 0
        self._callbacks = 0
        self.routes = [Route(STATUS_PATH, self._report), Route(STATUS_PATH, self._begin, methods=["POST"])]

    async def _report(self, request: Request) -> Response:
        server = self._server
        await server.replay.wait_ended()
        status = Status(
            cluster_id=server.cluster_id,
            member_id=server.member_id,
            last_index=server.raft.last_index,
            is_running=True,
            is_leader=server.raft.is_leader,
            has_corrupt_alarm=server.state.alarms.is_raised(CORRUPT),
            applied_index=server.raft.applied_index,
            applied_term=server.raft.applied_term,
            revision=server.store.current_revision,
            sending_to=self._sending_to,
            work_signs=server.snapshots.count_work_signs(),
            is_unconfirmed_copy=server.store_trust.is_unconfirmed_copy,
        )
        return JSONResponse(asdict(status))

    async def _begin(self, request: Request) -> Response:
        server, headers = self._server, request.headers
        member_id, nonce = parse_id(headers.get("x-server-from", "")), headers.get(NONCE_HEADER, "")
        if headers.get(CLUSTER_ID_HEADER) != format_id(server.cluster_id):
            return error_response("cluster ID mismatch", 412)
        if not member_id or not re.fullmatch("[0-9a-f]{32}", nonce):
            return error_response("the request needs a member ID and a nonce", 400)
        if server.peers.is_removed(member_id):
            return error_response("the member was removed", 410)
        member = server.membership.find_member(member_id)
        if member is None:
            return error_response("it does not know this member", 409)
        if server.state.alarms.is_raised(CORRUPT):
            return error_response("the alarm CORRUPT is raised", 409)
        if server.store_trust.is_unconfirmed_copy:
            return error_response(UNCONFIRMED, 409)
        if self._callbacks >= CALLBACKS_AT_ONCE_MAX:
            return error_response("it has too many such requests", 409)
        url = await self._call_back(member, nonce)
        if not url:
            return error_response("the member's registered peer URL does not confirm the request", 409)
        if self._sending_to:
            return error_response("it is sending a snapshot already", 409)
        self._sending_to = member_id
        server.tasks.start(self._send(url, nonce, is_native=headers.get(FORMAT_HEADER) == NATIVE_FORMAT))
        return Response(status_code=202)

    async def _call_back(self, member: Member, nonce: str) -> str:
        """Return the registered URL at which the member knows the nonce; empty if there is none."""
        self._callbacks += 1
        try:
            for url in member.peer_urls:
                with suppress(OSError):
                    answer = await self._server.environment.fetch(
                        url + REPAIR_PATH,
                        headers={NONCE_HEADER: nonce},
                        timeout_seconds=ASK_SECONDS_MAX,
                        body_bytes_max=ANSWER_BODY_BYTES_MAX,
                    )
                    if answer.status == 204:
                        return url
            return ""
        finally:
            self._callbacks -= 1

    async def _send(self, url: str, nonce: str, *, is_native: bool) -> None:
        server, to = self._server, format_id(self._sending_to)
        log_info(server.log, "self-repair: sending a snapshot to a peer", to=to)
        try:
            async with server.schedule.admit(Task.REPAIR_SNAPSHOT):
                await self._transfer(url, nonce, is_native=is_native)
        except (JobError, OSError, PeerFailure) as error:
            log_warn(server.log, "self-repair: failed to send a snapshot to a peer", to=to, error=str(error))
        finally:
            self._sending_to = 0

    async def _transfer(self, url: str, nonce: str, *, is_native: bool) -> None:
        """Keep the log, or the repaired member of a busy cluster would need a second snapshot at once."""
        snapshots, world = self._server.snapshots, self._server.peers.network.world
        headers = [(NONCE_HEADER, nonce)]
        with snapshots.keeping_log():
            message, export = await export_state(self._server, self._sending_to, is_native=is_native)
            with closing(export):
                await post_snapshot(world, parse_url(url), REPAIR_PATH, message, export, headers=headers)
            snapshots.note_donated(message, export.size)
