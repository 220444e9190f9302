"""Who causes the load: the busiest clients and prefixes of the last minute. Each member answers for itself."""

import asyncio
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls, asks_for_login, check_login
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.members import list_members
from etcdkit.base.errors import UNIMPLEMENTED, EtcdError
from etcdkit.client.rpc.traffic import NO_TOP_TEXT, TRAFFIC_TOP
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb import traffic_pb2

DEPTH_MAX: Final = 4
ROWS_MAX: Final = 100
_COUNTS: Final = ("requests", "writes", "refused", "bytes_received", "bytes_sent")


async def list_top(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the rows of each member, as rates per second, or why it has none."""
    request = traffic_pb2.TopRequest(
        depth=fields.number("depth", most=DEPTH_MAX),
        limit=fields.number("limit", most=ROWS_MAX),
        by_bytes=fields.flag("by_bytes"),
    )
    members = sorted(await list_members(calls), key=lambda member: member.name)
    found = await asyncio.gather(*(_ask(calls, member, request) for member in members if member.name))
    return {"members": found}


async def _ask(calls: ClusterCalls, member: rpc.Member, request: traffic_pb2.TopRequest) -> dict[str, Any]:
    try:
        async with asyncio.timeout(calls.answer_seconds):
            answer = await calls.call(TRAFFIC_TOP, request, member)
    except TimeoutError:
        return {"name": member.name, "error": f"no answer within {calls.answer_seconds:.0f} seconds"}
    except EtcdError as error:
        if asks_for_login(error):
            await check_login(calls)
            return {"name": member.name, "error": "it has restarted since your login. Log in again to see them"}
        return {"name": member.name, "error": NO_TOP_TEXT if error.code == UNIMPLEMENTED else error.text}

    def rates(row: traffic_pb2.TopRow) -> dict[str, float]:
        return {name: getattr(row, name) / max(answer.seconds, 1) for name in _COUNTS}

    return {
        "name": member.name,
        "error": "",
        "is_sampled": answer.is_sampled,
        "total": rates(answer.total),
        "clients": [{"address": row.address, "user": encode(row.user), **rates(row)} for row in answer.clients],
        "prefixes": [{"prefix": encode(row.prefix), **rates(row)} for row in answer.prefixes],
        "other_clients": rates(answer.other_clients),
        "other_prefixes": rates(answer.other_prefixes),
    }
