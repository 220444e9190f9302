"""Random requests to /v2/keys: few keys, so that files and directories meet, and every tenth parameter wrong."""

import random
from typing import Final
from urllib.parse import quote, urlencode

from tests.support.compat.v2_http import Call

NAMES: Final = ("a", "b", "c", "_d", "é x", "a+b", "%", "(d)")
TRUE: Final = ("true", "1", "T")
BOOLEANS: Final = ("true", "true", "true", "false", "1", "T", "", "yes")
INDEXES: Final = ("0", "", "-1", "+1", "x", "18446744073709551615", "18446744073709551616", "007")
VALUES: Final = ("x", "y", "", "<&>", "\u20ac", "a b+c", '"\\\n\x01\u2028', "x" * 3000)
TTLS: Final = ("1000", "1000", "5000", "", "x", "-5", "7000000000")
TYPES: Final = (
    "application/x-www-form-urlencoded; charset=utf-8",
    "application/x-www-form-urlencoded; charset",
    "application/json",
    "text/",
    "text",
    "a b/c",
    "Application/X-WWW-Form-Urlencoded;",
)


def random_call(rng: random.Random, index: int, *, has_ttl: bool) -> Call:
    """Return a request. `index` is the store's."""
    method = rng.choice(["PUT"] * 8 + ["GET"] * 4 + ["POST"] * 2 + ["DELETE"] * 4 + ["HEAD", "PATCH", "OPTIONS"])
    if method == "PATCH" and rng.random() < 0.8:
        method = "PUT"
    form = _random_form(rng, method, index, has_ttl=has_ttl)
    target = "/v2/keys" + _random_path(rng)
    headers: dict[str, str] = {}
    body = b""
    if method in ("PUT", "POST", "PATCH") and rng.random() < 0.8:
        body = urlencode(form).encode()
        headers["Content-Type"] = "application/x-www-form-urlencoded"
        if rng.random() < 0.03:
            headers["Content-Type"] = rng.choice(TYPES)
        form = [("sorted", "true")] if rng.random() < 0.05 else []
    query = urlencode(form)
    if rng.random() < 0.01:
        query += rng.choice(["&a;b=1", "&%zz=1", "&a=%f", "&&=&", "&ttl"])
    return Call(method=method, target=target + ("?" + query if query else ""), body=body, headers=headers)


def _random_path(rng: random.Random) -> str:
    if rng.random() < 0.04:
        return rng.choice(["", "/", "//a", "/a/../b", "/a/./b", "/%2Fa", "/a/", "/%FF", "/a%2Fb", "/a/b/c/a/b/c"])
    return "".join("/" + quote(rng.choice(NAMES)) for _ in range(rng.choice((1, 1, 2, 2, 3))))


def _random_form(rng: random.Random, method: str, index: int, *, has_ttl: bool) -> list[tuple[str, str]]:
    form: list[tuple[str, str]] = []

    def maybe(share: float, name: str, *values: str) -> None:
        if rng.random() < share:
            form.append((name, rng.choice(values)))

    if method in ("PUT", "POST", "PATCH"):
        maybe(0.75, "value", *VALUES)
        maybe(0.2, "dir", *BOOLEANS)
        maybe(0.1, "noValueOnSuccess", *BOOLEANS)
        if has_ttl:
            maybe(0.25, "ttl", *TTLS)
            maybe(0.1, "refresh", *BOOLEANS)
    if method in ("PUT", "DELETE", "POST"):
        maybe(0.25, "prevExist", *BOOLEANS)
        maybe(0.15, "prevValue", *VALUES)
        maybe(0.15, "prevIndex", *map(str, range(max(0, index - 3), index + 1)))
        maybe(0.02, "prevIndex", *INDEXES)
    if method != "PUT":
        maybe(0.3, "recursive", *BOOLEANS)
        maybe(0.2, "dir", *BOOLEANS)
    if method in ("GET", "HEAD"):
        maybe(0.4, "sorted", *BOOLEANS)
        maybe(0.2, "quorum", *BOOLEANS)
    if method != "GET":
        maybe(0.02, "wait", *BOOLEANS)
    maybe(0.02, "waitIndex", *INDEXES)
    fields = dict(form)
    if method == "PUT" and not fields.get("value") and fields.get("refresh") not in TRUE:
        # This could be an `updatedir`, which 3.4 applies and 3.5 refuses.
        form = [(name, value) for name, value in form if name != "prevExist" or value not in TRUE]
    rng.shuffle(form)
    return form
