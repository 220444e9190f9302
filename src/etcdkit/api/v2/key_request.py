"""A parsed request to /v2/keys; its parameters are checked in the same order as in etcd.

Upstream: etcdserver/api/v2http/client.go (parseKeyRequest).
"""

import re
from collections.abc import Callable
from typing import Final

from etcdkit.api.v2.form import Form, FormError, parse_form
from etcdkit.base.go.text import FALSE_TEXTS, TRUE_TEXTS
from etcdkit.state.v2store import V2Error
from etcdkit.state.v2store import errors as codes
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.state.v2store.store import KEYS_NAMESPACE, clean_path
from etcdkit.transport.http1.plain import HttpRequest

PREFIX: Final = "/v2/keys"

_DECIMAL: Final = re.compile(r"[0-9]+")
_UINT64_MAX: Final = (1 << 64) - 1
_NS_PER_SECOND: Final = 1_000_000_000


def parse_key_request(request: HttpRequest, wall_ns: Callable[[], int]) -> tuple[RequestV2, bool]:
    """Return the request, and whether the answer to a successful write contains only its action. Raise V2Error."""
    path = clean_path(request.path.removeprefix(PREFIX))  # first, so that `..` cannot leave the namespace
    parsed = RequestV2(request.method, KEYS_NAMESPACE + path if path != "/" else KEYS_NAMESPACE)
    if request.method == "GET" and not request.query:
        return parsed, False
    content_type = request.headers.get(b"content-type", b"").decode("latin-1")
    try:
        form = parse_form(request.method, request.query, content_type, request.body)
    except FormError as error:
        raise V2Error(codes.INVALID_FORM, str(error), 0) from None
    return parsed, bool(form) and _fill(parsed, form, wall_ns)


def _fill(request: RequestV2, form: Form, wall_ns: Callable[[], int]) -> bool:
    """Read the parameters in etcd's order: the first invalid one is reported. Return `noValueOnSuccess`."""
    if len(form) == 1 and "value" in form:
        request.value = form["value"]
        return False
    request.prev_index = _read_index(form, "prevIndex")
    request.since_index = _read_index(form, "waitIndex")
    request.is_recursive = _read_bool(form, "recursive")
    request.is_sorted = _read_bool(form, "sorted")
    request.is_wait = _read_bool(form, "wait")
    request.is_dir = _read_bool(form, "dir")
    request.is_quorum = _read_bool(form, "quorum")
    request.is_stream = _read_bool(form, "stream")
    if request.is_wait and request.method != "GET":
        raise V2Error(codes.INVALID_FIELD, '"wait" can only be used with GET requests', 0)
    request.prev_value = form.get("prevValue", "")
    if "prevValue" in form and not request.prev_value:
        raise V2Error(codes.PREV_VALUE_REQUIRED, '"prevValue" cannot be empty', 0)
    hides_nodes = _read_bool(form, "noValueOnSuccess")
    ttl_seconds = _read_ttl(form)
    if "prevExist" in form:
        request.prev_exist = _read_bool(form, "prevExist", "{}")
    request.value = form.get("value", "")
    if "refresh" in form:
        request.refresh = _read_bool(form, "refresh", "{}")
        if request.refresh and request.value:
            raise V2Error(codes.REFRESH_VALUE, "A value was provided on a refresh", 0)
        if request.refresh and ttl_seconds is None:
            raise V2Error(codes.REFRESH_TTL_REQUIRED, "No TTL value set", 0)
    if ttl_seconds is not None:
        # Numbers beyond 64 bits overflow, as in Go.
        request.expire_ns = _wrap(wall_ns() + _wrap(ttl_seconds * _NS_PER_SECOND))
    return hides_nodes


def _read_index(form: Form, name: str) -> int:
    return _read_uint64(form, name, codes.INDEX_NAN) if name in form else 0


def _read_ttl(form: Form) -> int | None:
    """Return the time to live in seconds; None if the parameter is empty."""
    return _read_uint64(form, "ttl", codes.TTL_NAN) if form.get("ttl") else None


def _read_uint64(form: Form, name: str, code: int) -> int:
    digits = form[name].lstrip("0") or form[name][-1:]
    if _DECIMAL.fullmatch(digits) and len(digits) <= len(str(_UINT64_MAX)) and int(digits) <= _UINT64_MAX:
        return int(digits)
    raise V2Error(code, f'invalid value for "{name}"', 0)


def _read_bool(form: Form, name: str, shown: str = '"{}"') -> bool:
    text = form.get(name)
    if text is None or text in FALSE_TEXTS:
        return False
    if text not in TRUE_TEXTS:
        raise V2Error(codes.INVALID_FIELD, f"invalid value for {shown.format(name)}", 0)
    return True


def _wrap(number: int) -> int:
    """Return the number as a signed 64-bit integer, with overflow."""
    return (number + (1 << 63)) % (1 << 64) - (1 << 63)
