"""Requests to /v2/members, /v2/machines and /v2/stats that change nothing, and whose answers are equal everywhere."""

import json
from collections.abc import Iterator
from typing import Any, Final

from tests.support.compat.v2_http import Call

JSON_TYPE: Final = {"Content-Type": "application/json"}
PATHS: Final = ("members", "members/", "members/x", "members/12", "machines", "stats/self", "stats/store")
ABSENT: Final = ("members/x", "members/leader/", "stats", "stats/", "stats/self/", "machines/", "keysx", "")
BAD_BODIES: Final[tuple[Any, ...]] = (
    *({}, [], None, "x", 1, True, {"peerURLs": "x"}, {"peerURLs": [1]}, {"peerURLs": {}}, {"PEERURLS": [[]]}),
    *({"peerURLs": [url]} for url in ("x", "http://a", "http://a:1/x", "ftp://a:1", "http://%zz:1", "")),
)


def _calls() -> Iterator[Call]:
    bodies = [json.dumps(body).encode() for body in BAD_BODIES]
    for body in (*bodies, b"", b"{", b"x", b'{"peerURLs":["a"]} x', b"{} {}"):
        yield Call(method="POST", target="/v2/members", body=body, headers=JSON_TYPE)
    yield Call(method="POST", target="/v2/members", body=b"{}")
    yield Call(method="POST", target="/v2/members", body=b"{}", headers={"Content-Type": "application/json;a=b"})
    for method in ("HEAD", "PATCH", "OPTIONS", "PUT", "DELETE"):
        for path in PATHS:
            yield Call(method=method, target=f"/v2/{path}")
    body = b'{"peerURLs":["http://127.0.0.1:1"]}'
    yield Call(method="PUT", target="/v2/members/12", body=body, headers=JSON_TYPE)
    for path in ABSENT:
        yield Call(method="GET", target=f"/v2/{path}")


PAGE_CALLS: Final = tuple(_calls())
