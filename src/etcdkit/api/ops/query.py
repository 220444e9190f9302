"""The query of a health check. A prober sends the same one each time, so it is parsed once."""

from functools import lru_cache
from typing import NamedTuple

from starlette.datastructures import QueryParams


class HealthQuery(NamedTuple):
    excluded: frozenset[str]  # names of alarms or checks
    is_serializable: bool
    is_verbose: bool


@lru_cache(maxsize=8)
def parse_query(query_string: bytes) -> HealthQuery:
    params = QueryParams(query_string)
    excluded = frozenset(params.getlist("exclude")) - {""}
    return HealthQuery(excluded, params.get("serializable") == "true", "verbose" in params)
