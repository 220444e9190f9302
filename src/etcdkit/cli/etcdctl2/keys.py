"""The keys of API 2: sends requests to /v2/keys, and parses the answers.

Upstream: client/keys.go.
"""

from math import inf
from posixpath import normpath
from typing import Any, Final, NamedTuple
from urllib.parse import urlencode

from etcdkit.cli.etcdctl2.answers import read_record
from etcdkit.cli.etcdctl2.client import FORM, ClientError, ClientV2, V2ClientRequest
from etcdkit.transport.http1.request_head import HttpAnswer

KEYS_PATH: Final = "/v2/keys"
INVALID_JSON: Final = "client: response is invalid json. The endpoint is probably not valid etcd cluster endpoint"
EMPTY_BODY: Final = "client: response body is empty"


class KeyNode(NamedTuple):
    """A key or a directory. `nodes` is None if the answer has no list of children."""

    key: str
    is_dir: bool
    value: str
    nodes: list[KeyNode] | None
    created_index: int
    modified_index: int
    expiration: str
    ttl: int


class KeyEvent(NamedTuple):
    """A change of a node. `cluster_index` is the index at the time of the answer."""

    action: str
    node: KeyNode
    prev_node: KeyNode | None
    cluster_index: int


def clean_path(path: str) -> str:
    """Return an absolute path without `.`, `..` and double slashes; a slash at the end stays."""
    clean = "/" + normpath("/" + path).lstrip("/")
    return clean + "/" if path.endswith("/") and clean != "/" else clean


class Keys:
    """The keys of the cluster. Every method raises ClientError; `until` is a time of time.monotonic."""

    def __init__(self, client: ClientV2) -> None:
        self._client = client

    def get(self, key: str, until: float, *, recursive: bool = False, is_sorted: bool, quorum: bool) -> KeyEvent:
        """Return a key, or a directory with its children."""
        query = {"recursive": _flag(recursive), "sorted": _flag(is_sorted), "quorum": _flag(quorum)}
        return _read_event(self._client.ask(V2ClientRequest("GET", _path(key), query), until))

    def put(
        self,
        key: str,
        until: float,
        *,
        value: str | None,
        ttl: int,
        prev_exist: str = "",
        prev_value: str = "",
        prev_index: int = 0,
    ) -> KeyEvent:
        """Write a key, or a directory if `value` is None. Empty conditions are ignored, as is a `ttl` below 1."""
        query = {"dir": "true"} if value is None else {"prevValue": prev_value}
        query |= {"prevExist": prev_exist, "prevIndex": str(prev_index) if prev_index else ""}
        form = {} if value is None else {"value": value}
        request = _with_form("PUT", key, form, ttl)._replace(query=_without_empty(query))
        return _read_event(self._client.ask(request, until, is_sent_once=prev_exist == "false"))

    def post(self, directory: str, value: str, until: float, *, ttl: int) -> KeyEvent:
        """Create a key below `directory`, sorted after all others there."""
        return _read_event(self._client.ask(_with_form("POST", directory, {"value": value}, ttl), until))

    def delete(
        self,
        key: str,
        until: float,
        *,
        is_dir: bool = False,
        recursive: bool = False,
        prev_value: str = "",
        prev_index: int = 0,
    ) -> KeyEvent:
        """Remove a key; or a directory, with one of the flags."""
        query = {
            "dir": "true" if is_dir else "",
            "recursive": "true" if recursive else "",
            "prevValue": prev_value,
            "prevIndex": str(prev_index) if prev_index else "",
        }
        request = V2ClientRequest("DELETE", _path(key), _without_empty(query), content_type=FORM)
        return _read_event(self._client.ask(request, until, is_sent_once=True))

    def wait(self, key: str, index: int, *, recursive: bool) -> KeyEvent:
        """Return the first event at or after `index`; 0 means the next one."""
        query = {"wait": "true", "waitIndex": str(index), "recursive": _flag(recursive)}
        while True:
            answer = self._client.ask(V2ClientRequest("GET", _path(key), query, waits=True), inf)
            # A server ends a wait after its time limit with an empty body.
            if answer.body or answer.status != 200:
                return _read_event(answer)


class EventPoller:
    """Returns the events of a key, one after the other."""

    def __init__(self, keys: Keys, key: str, *, after_index: int, recursive: bool) -> None:
        """`after_index` 0 means: from now on."""
        self._keys = keys
        self._key = key
        self._recursive = recursive
        self._next_index = after_index + 1 if after_index else 0

    def wait_next(self) -> KeyEvent:
        """Return the next event. Raise ClientError."""
        event = self._keys.wait(self._key, self._next_index, recursive=self._recursive)
        self._next_index = event.node.modified_index + 1
        return event


def _path(key: str) -> str:
    return clean_path(f"{KEYS_PATH}/{key}" if key else KEYS_PATH)


def _flag(value: bool) -> str:
    return "true" if value else "false"


def _without_empty(query: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in query.items() if value}


def _with_form(method: str, key: str, form: dict[str, str], ttl: int) -> V2ClientRequest:
    if ttl > 0:
        form = {"ttl": str(ttl), **form}
    body = urlencode({name: value.encode("utf-8", "surrogateescape") for name, value in form.items()}).encode()
    return V2ClientRequest(method, _path(key), body=body, content_type=FORM)


def _read_event(answer: HttpAnswer) -> KeyEvent:
    if answer.status in (200, 201) and not answer.body:
        raise ClientError(EMPTY_BODY)
    try:
        record = read_record(answer)
        if answer.status not in (200, 201):
            fields = [record.get(name) or "" for name in ("message", "cause")]
            text = f"{int(record.get('errorCode') or 0)}: {fields[0]} ({fields[1]}) [{int(record.get('index') or 0)}]"
        else:
            previous = record.get("prevNode")
            return KeyEvent(
                str(record.get("action", "")),
                _read_node(record["node"]),
                _read_node(previous) if previous else None,
                int(answer.headers.get("x-etcd-index") or 0),
            )
    except ClientError, KeyError, TypeError, ValueError, AttributeError:
        raise ClientError(INVALID_JSON) from None
    raise ClientError(text)


def _read_node(record: dict[str, Any]) -> KeyNode:
    nodes = record.get("nodes")
    return KeyNode(
        key=str(record.get("key", "")),
        is_dir=bool(record.get("dir")),
        value=str(record.get("value", "")),
        nodes=None if nodes is None else [_read_node(node) for node in nodes],
        created_index=int(record.get("createdIndex", 0)),
        modified_index=int(record.get("modifiedIndex", 0)),
        expiration=str(record.get("expiration") or ""),
        ttl=int(record.get("ttl", 0)),
    )
