"""/health: the health check of a member that load balancers use.

    200 {"health":"true","reason":""}
    503 {"health":"false","reason":"ALARM NOSPACE"}

The checks run in this order: alarms (unless `exclude`d by name), leader, read. `serializable=true` checks this member
only: the leader does not matter, and the read needs no quorum.
"""

import json
import logging

from starlette.requests import Request
from starlette.responses import Response

from etcdkit.api.ops.query import parse_query
from etcdkit.api.ops.responses import METHOD_NOT_ALLOWED_TEXT, error_response
from etcdkit.api.ops.source import STARTING_TEXT, HealthSource
from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import NO_MEMBER, format_id
from etcdkit.base.log import log_debug, log_warn

KNOWN_ALARMS = ("NOSPACE", "CORRUPT")
_HEALTHY = Response('{"health":"true","reason":""}', headers={"Content-Type": "text/plain; charset=utf-8"})


class HealthEndpoint:
    def __init__(self, source: HealthSource, log: logging.Logger) -> None:
        self._source = source
        self._log = log

    async def handle(self, request: Request) -> Response:
        if request.method != "GET":
            log_warn(self._log, "/health error", status_code=405)
            return error_response(METHOD_NOT_ALLOWED_TEXT, 405, {"Allow": "GET"})
        query = parse_query(request.scope["query_string"])
        reason = await self._find_fault(query.excluded, is_serializable=query.is_serializable)
        if reason:
            body = f'{{"health":"false","reason":{json.dumps(reason)}}}'
            self._source.health.failures += 1
            log_warn(self._log, "/health error", output=body, status_code=503)
            return error_response(body, 503)
        self._source.health.success += 1
        log_debug(self._log, "/health OK", status_code=200)
        return _HEALTHY

    async def _find_fault(self, excluded: frozenset[str], *, is_serializable: bool) -> str:
        """Return what is wrong, or an empty text."""
        for alarm in self._source.alarms():
            if alarm.name in excluded:
                log_debug(self._log, "/health excluded alarm", alarm=alarm.name)
                continue
            described = f"memberID:{alarm.member_id} alarm:{alarm.name} "
            log_warn(self._log, "serving /health false due to an alarm", alarm=described)
            return f"ALARM {alarm.name}" if alarm.name in KNOWN_ALARMS else "ALARM UNKNOWN"
        if not is_serializable and (reason := self._source.wait_reason()):
            return f"RAFT NO LEADER: {reason}"
        if not is_serializable and self._source.leader_id() == NO_MEMBER:
            log_warn(self._log, "serving /health false; no leader", leader=format_id(NO_MEMBER))
            return "RAFT NO LEADER"
        if not is_serializable and self._source.is_starting():
            return f"RANGE ERROR:{STARTING_TEXT}"
        try:
            await self._source.check_read(serializable=is_serializable)
        except EtcdError as error:
            log_warn(self._log, "serving /health false; Range fails", error=error)
            return f"RANGE ERROR:{error}"
        return ""
