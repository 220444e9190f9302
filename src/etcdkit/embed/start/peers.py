"""Asks a peer for its state, before Raft runs. This file has the wire format.

    GET /members   200   Raft runs: the members as JSON, and X-Etcd-Cluster-ID. X-Etcd-Start may have fields
                   503   it waits. X-Etcd-Start is a JSON object: "state", and the fields of its notice

Release 2.0 neither sends nor reads that header. It compares the body of the 503, so those sentences must not change.
"""

import asyncio
import json
from collections.abc import Mapping
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.embed.start.states import Notice, PeerAnswer, PeerState, QuorumRead, Silence
from etcdkit.server.bootstrap.version_check import DOWNGRADE_PATH, Ask
from etcdkit.state.members import Member
from etcdkit.transport.http1.message import HttpAnswer

MEMBERS_PATH: Final = "/members"
CLUSTER_ID_HEADER: Final = "x-etcd-cluster-id"
START_HEADER: Final = "x-etcd-start"
# Enough for a TLS handshake with a busy member. Each round of questions waits this long for a host that is off.
ASK_SECONDS_MAX: Final = 3.0
# Between two questions to members of another cluster, which dial ten times a second.
CALLER_PAUSE_SECONDS: Final = 0.5
# Such a caller can claim any number of URLs, and each may cost a timeout.
CALLER_URLS_MAX: Final = 4
NOT_A_MEMBER: Final = "the answer is not that of a member"
# What parsing the JSON of any other program can raise.
PARSE_ERRORS: Final = (ValueError, KeyError, TypeError, AttributeError, RecursionError)

_SENTENCES: Final = frozendict(
    {
        PeerState.NO_DATA: "this member has no data yet",
        PeerState.RESTORED: "this member was restored without --initial-cluster, and waits for its peers",
        PeerState.RESTORED_ALONE: "this member was restored, and is about to start alone",
        PeerState.STARTING: "this member is not running yet",
    }
)


def encode_notice(notice: Notice) -> tuple[str, dict[str, str]]:
    """Return the body and the headers of a waiting member's 503."""
    headers = {START_HEADER: json.dumps({**notice.fields, "state": notice.state})}
    if notice.cluster_id:
        headers[CLUSTER_ID_HEADER] = format_id(notice.cluster_id)
    return _SENTENCES[notice.state], headers


def encode_fields(fields: Mapping[str, str]) -> dict[str, str]:
    """Return the headers with which a running member shows fields."""
    return {START_HEADER: json.dumps(dict(fields))} if fields else {}


async def ask_peer(url: str, ask: Ask, *, timeout_seconds: float | None = ASK_SECONDS_MAX) -> PeerAnswer:
    """Return what the process at a peer URL says about itself."""
    try:
        answer = await ask(url + MEMBERS_PATH, timeout_seconds=timeout_seconds)
    except OSError as error:
        return _silent(url, Silence.NO_RESPONSE, str(error) or "no answer in time")
    try:
        return _read_members(url, answer) if answer.status == 200 else _read_notice(url, answer)
    except PARSE_ERRORS:
        return _silent(url, Silence.NO_MEMBER_LIST, NOT_A_MEMBER)


async def ask_member(member: Member, ask: Ask) -> PeerAnswer:
    """Ask at all peer URLs of a member, and return the answer that tells most."""
    peers = await asyncio.gather(*(ask_peer(url, ask) for url in member.peer_urls))
    return min(peers, key=lambda peer: (not peer.members, peer.state == PeerState.SILENT))


async def read_through(url: str, ask: Ask) -> QuorumRead:
    """Let the peer do a linearizable read, which shows that its cluster has a quorum. This path needs no login."""
    try:
        answer = await ask(url + DOWNGRADE_PATH, timeout_seconds=ASK_SECONDS_MAX)
    except OSError:
        return QuorumRead.FAILED
    return {200: QuorumRead.CONFIRMED, 404: QuorumRead.UNSUPPORTED}.get(answer.status, QuorumRead.FAILED)


def _read_members(url: str, answer: HttpAnswer) -> PeerAnswer:
    records = json.loads(answer.body)
    if not isinstance(records, list):
        raise ValueError("members are no list")
    by_id = {member.id: member for member in (Member.from_json(json.dumps(record)) for record in records)}
    try:
        cluster_id = int(answer.headers[CLUSTER_ID_HEADER], 16)
    except ValueError, KeyError:
        return _silent(url, Silence.NO_CLUSTER_ID, NOT_A_MEMBER)
    members = tuple(by_id[member_id] for member_id in sorted(by_id))
    return PeerAnswer(
        url=url, state=PeerState.HAS_DATA, cluster_id=cluster_id, members=members, fields=_read_fields(answer)
    )


def _read_notice(url: str, answer: HttpAnswer) -> PeerAnswer:
    why, fields = f"HTTP status {answer.status}", _read_fields(answer)
    if fields is not None:
        # A state of a later release may have data.
        name = fields.pop("state")
        state = PeerState(name) if name in _SENTENCES else PeerState.STARTING
    else:
        body = answer.body.strip()
        state = next((each for each, text in _SENTENCES.items() if text.encode() == body), PeerState.SILENT)
    if answer.status != 503 or state == PeerState.SILENT:
        return _silent(url, Silence.NO_MEMBER_LIST, why)
    cluster_id = int(answer.headers.get(CLUSTER_ID_HEADER, "0"), 16)
    return PeerAnswer(url=url, state=state, why=why, cluster_id=cluster_id, fields=fields)


def _read_fields(answer: HttpAnswer) -> dict[str, str] | None:
    if START_HEADER not in answer.headers:
        return None
    return {key: str(value) for key, value in json.loads(answer.headers[START_HEADER]).items()}


def _silent(url: str, silence: Silence, why: str) -> PeerAnswer:
    return PeerAnswer(url=url, state=PeerState.SILENT, why=why, silence=silence)
