"""/livez and /readyz: named health checks, as Kubernetes expects them.

    GET /readyz                     200 `ok`, or 503 and one line per check
    GET /readyz?verbose             the lines also if all checks succeed
    GET /readyz?exclude=name        without that check (may be repeated; unknown names are logged and ignored)
    GET /readyz/linearizable_read   that check alone

A member is alive if it can read its own data. It is ready if it also serves clients, can read linearizably, is not a
learner, and there is no CORRUPT alarm.
"""

import json
import logging
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from etcdkit.api.ops.query import parse_query
from etcdkit.api.ops.responses import error_response, only_get, text_response
from etcdkit.api.ops.source import STARTING_TEXT, HealthSource
from etcdkit.base.errors import EtcdError
from etcdkit.base.log import log_debug, log_error, log_warn

DATA_CORRUPTION: Final = "data_corruption"
SERIALIZABLE_READ: Final = "serializable_read"
LINEARIZABLE_READ: Final = "linearizable_read"
NON_LEARNER: Final = "non_learner"

LIVEZ_CHECKS: Final = (SERIALIZABLE_READ,)
READYZ_CHECKS: Final = (DATA_CORRUPTION, SERIALIZABLE_READ, LINEARIZABLE_READ, NON_LEARNER)

_OK_TEXT: Final = "ok\n"
_OK: Final = text_response(_OK_TEXT)


class ProbeEndpoint:
    """One of the two endpoints, or one check of it."""

    def __init__(self, source: HealthSource, log: logging.Logger, *, kind: str, checks: tuple[str, ...]) -> None:
        self._source = source
        self._log = log
        self._kind = kind
        self._checks = checks

    async def handle(self, request: Request) -> Response:
        path, query = request.scope["path"], parse_query(request.scope["query_string"])
        refusal = only_get(request)
        if refusal is not None:
            log_warn(self._log, "Health request error", path=path, status_code=405)
            return refusal
        failed = False
        report = ""
        for name in self._wanted(path, query.excluded):
            fault = await self._find_fault(name)
            self._source.health.record(kind=self._kind, name=name, passed=not fault)
            report += f"[-]{name} failed: {fault}\n" if fault else f"[+]{name} ok\n"
            failed = failed or bool(fault)
        if failed:
            log_error(self._log, "Health check error", path=path, reason=report, status_code=503)
            return error_response(report, 503)
        log_debug(self._log, "Health check OK", path=path, reason=report, status_code=200)
        return text_response(report + _OK_TEXT) if query.is_verbose else _OK

    def _wanted(self, path: str, excluded: frozenset[str]) -> list[str]:
        # A path with a check's name runs this check, even if it is excluded.
        if path.count("/") > 1:
            return list(self._checks)
        unknown = sorted(excluded.difference(self._checks))
        if unknown:
            missing = ",".join(map(json.dumps, unknown))
            log_warn(self._log, "some health checks cannot be excluded", missing_health_checks=missing)
        return [name for name in self._checks if name not in excluded]

    async def _find_fault(self, name: str) -> str:
        """Return what is wrong, or an empty text."""
        if name == DATA_CORRUPTION:
            is_corrupt = any(alarm.name == "CORRUPT" for alarm in self._source.alarms())
            return "alarm activated: CORRUPT" if is_corrupt else ""
        if name == NON_LEARNER:
            return "not supported for learner" if self._source.is_learner() else ""
        if name == LINEARIZABLE_READ and (reason := self._source.wait_reason()):
            return f"{STARTING_TEXT}: {reason}"
        if self._kind == "readyz" and self._source.is_starting():
            return STARTING_TEXT
        try:
            await self._source.check_read(serializable=name == SERIALIZABLE_READ)
        except EtcdError as error:
            return str(error) or "read failed"
        return ""
