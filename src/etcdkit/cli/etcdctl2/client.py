"""The client of API 2: sends each request to the first member of the cluster that answers.

Rules
  * Endpoints are tried in turn, in random order; the next request starts with the one that answered last.
  * A request that must not be executed twice (create, delete) is sent only once.
  * A status of 5xx counts like a missing answer. The caller evaluates all other answers.
  * A request has two time limits: `request_seconds` until each member begins to answer, and the caller's for all of it.

Upstream: client/client.go; the texts of errors are its texts.
"""

__lazy_modules__ = ["http"]

import os
import re
from binascii import b2a_base64
from collections.abc import Callable, Sequence
from http import HTTPStatus
from math import inf
from time import monotonic
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode

from etcdkit.admin.http import HttpMessage, Limits, NoResponse, TlsMaker, exchange
from etcdkit.base.display.passwords import HIDDEN
from etcdkit.base.errors import EtcdError, NoLeader
from etcdkit.base.go.text import quote as quote_bytes
from etcdkit.base.go.text import to_bytes
from etcdkit.base.go.urls import Url, UrlError, parse_url
from etcdkit.cli.etcdctl2.output import print_error
from etcdkit.client.rpc.endpoint import CLEAR_PASSWORD_TEXT
from etcdkit.transport.http1.request_head import HttpAnswer

REDIRECTIONS_MAX: Final = 10
# Characters that Go's net/url does not escape in a path, besides letters, digits and -_.~
PATH_SAFE: Final = "$&+,/:;=@"
FORM: Final = "application/x-www-form-urlencoded"
JSON: Final = "application/json"
# An alarm would hide the missing leader, and each question would be a warning in the member's log.
HEALTH_PATH: Final = "/health?exclude=NOSPACE&exclude=CORRUPT"
NO_LEADER_REASON: Final = b"RAFT NO LEADER"
# For the question after a timeout. A member without a leader answers it at once.
EXPLAIN_SECONDS: Final = 1.0
# A silent member uses up all that the question gets, so it may add only this part to the time of the request.
EXPLAIN_SHARE: Final = 0.1


class ClientError(Exception):
    """A request failed. `is_connection`: no server was reached in time, so further commands would fail, too."""

    def __init__(self, text: str, *, is_connection: bool = False) -> None:
        super().__init__(text)
        self.is_connection = is_connection


class ClusterUnavailable(ClientError):
    """No endpoint answered."""

    def __init__(self, errors: Sequence[ClientError]) -> None:
        numbered = [f"error #{number}: {error}\n" for number, error in enumerate(errors)]
        text = "client: etcd cluster is unavailable or misconfigured" + "".join(f"; {line}" for line in numbered)
        super().__init__(text, is_connection=all(error.is_connection for error in errors))
        self.details = "".join(numbered)


class CommandTimedOut(ClientError):
    """The time for the whole command is over, even if endpoints are left."""

    def __init__(self) -> None:
        super().__init__("context deadline exceeded", is_connection=True)


class V2ClientRequest(NamedTuple):
    """One request. `path` is absolute and clean; `body` is None if the method has none."""

    method: str
    path: str
    query: dict[str, str] = {}
    body: bytes | None = None
    content_type: str = ""
    waits: bool = False  # whether the answer comes only when an event happens


class ClientV2:
    """A connection to the members of one cluster."""

    def __init__(
        self,
        endpoints: Sequence[str],
        *,
        credentials: tuple[str, str] | None,
        request_seconds: float,
        dial_seconds: float,
        tls: TlsMaker,
        has_tls_files: bool = False,
    ) -> None:
        """`request_seconds` 0 means no limit. Raise UrlError."""
        self._request_seconds = request_seconds or inf
        self._dial_seconds = dial_seconds
        self._tls = tls
        self._needs_tls = has_tls_files and credentials is not None
        self._headers: dict[str, str] = {}
        if credentials is not None:
            pair = b2a_base64(to_bytes(":".join(credentials)), newline=False)
            self._headers["Authorization"] = f"Basic {pair.decode()}"
        self.endpoints: list[str] = []  # Invariant: URLs, in the order in which they are tried.
        self._first = 0  # Invariant: an index of `endpoints`, which is asked first.
        self._has_timed_out = False  # a member has, during this request
        self.trace: Callable[[str], None] | None = None  # called with each request as a curl command line
        self.set_endpoints(endpoints)

    def set_endpoints(self, endpoints: Sequence[str]) -> None:
        """Use these endpoints from now on. Raise UrlError."""
        for endpoint in endpoints:
            parse_url(endpoint)
        if sorted(endpoints) != sorted(self.endpoints):
            self.endpoints = sorted(endpoints, key=lambda endpoint: os.urandom(8))
            self._first = 0

    def find_fault(self, seconds: float) -> EtcdError | None:
        """Return why the member of the next request would not answer: it has no leader, or hangs for `seconds`."""
        for endpoint in self.endpoints[self._first :] + self.endpoints[: self._first]:
            url, now = parse_url(endpoint), monotonic()
            message = HttpMessage("GET", url.path.rstrip("/") + HEALTH_PATH)
            limits = Limits(head=now + seconds, whole=now + seconds, dial=now + self._dial_seconds)
            try:
                response = exchange(url, message, limits=limits, tls=self._tls)
            except TimeoutError:
                return EtcdError(f"no answer in time from {url.host}")
            except NoResponse:
                continue
            return NoLeader() if NO_LEADER_REASON in response.body else None
        return None

    def ask(self, request: V2ClientRequest, until: float = inf, *, is_sent_once: bool = False) -> HttpAnswer:
        """Return the first answer. `until` is a time of time.monotonic. Raise ClientError."""
        self._has_timed_out = False
        began_at = monotonic()
        try:
            return self._ask_in_turn(request, until, is_sent_once=is_sent_once)
        except ClientError:
            seconds = min(EXPLAIN_SECONDS, (monotonic() - began_at) * EXPLAIN_SHARE)
            if self._has_timed_out and isinstance(self.find_fault(seconds), NoLeader):
                print_error("The member has no leader: it cannot reach a quorum.")
            raise

    def _ask_in_turn(self, request: V2ClientRequest, until: float, *, is_sent_once: bool) -> HttpAnswer:
        errors: list[ClientError] = []
        for distance in range(len(self.endpoints)):
            at = (self._first + distance) % len(self.endpoints)
            try:
                response = self._ask_member(self.endpoints[at], request, until)
            except CommandTimedOut:
                raise
            except ClientError as error:
                errors.append(error)
                if is_sent_once:
                    self._first = (at + 1) % len(self.endpoints)
                    raise
                continue
            self._first = at
            return response
        raise ClusterUnavailable(errors)

    def _ask_member(self, endpoint: str, request: V2ClientRequest, until: float) -> HttpAnswer:
        try:
            response = self._follow(endpoint, request, until)
        except NoResponse as error:
            raise ClientError(str(error), is_connection=error.is_connection) from None
        if response.status // 100 != 5:
            return response
        if response.status in (500, 503):
            raise ClientError(f"client: etcd member {endpoint} has no leader")
        raise ClientError(f"client: etcd member {endpoint} returns server error [{_phrase(response.status)}]")

    def _follow(self, endpoint: str, request: V2ClientRequest, until: float) -> HttpAnswer:
        """Return the answer after following all redirects."""
        target = parse_url(endpoint)
        path = target.path.rstrip("/") + quote(to_bytes(request.path), safe=PATH_SAFE)
        if request.query:
            path += "?" + urlencode({name: to_bytes(value) for name, value in sorted(request.query.items())})
        for _ in range(REDIRECTIONS_MAX + 1):
            response = self._send(endpoint, target, path, request, until)
            if response.status // 100 != 3:
                return response
            location = response.headers.get("location", "")
            if not location:
                raise ClientError("location header not set")
            try:
                target = parse_url(location)
            except UrlError:
                raise ClientError(f"location header not valid URL: {location}") from None
            query = location.partition("#")[0].partition("?")
            path = (target.path or "/") + query[1] + query[2]
        raise ClientError("client: too many redirects")

    def _send(self, endpoint: str, target: Url, path: str, request: V2ClientRequest, until: float) -> HttpAnswer:
        if self._needs_tls and target.scheme == "http":
            raise ClientError(CLEAR_PASSWORD_TEXT % f"http://{target.host}")
        if self.trace is not None:
            body = "" if request.body is None else f" -d {quote_bytes(_hide_password(request.body))}"
            self.trace(f"cURL Command: curl -X {request.method} {target.scheme}://{target.host}{path}{body}")
        now = monotonic()
        head_until = inf if request.waits else now + self._request_seconds
        limits = Limits(head=head_until, whole=until, dial=now + self._dial_seconds)
        headers = {"Content-Type": request.content_type} if request.content_type else {}
        message = HttpMessage(request.method, path, self._headers | headers, request.body)
        try:
            return exchange(target, message, limits=limits, tls=self._tls)
        except TimeoutError:
            self._has_timed_out = True
            if monotonic() < until:
                raise ClientError(f"client: endpoint {endpoint} exceeded header timeout") from None
            raise CommandTimedOut from None


def _hide_password(body: bytes) -> bytes:
    """Only JSON has quotes: a form escapes them."""
    return re.sub(rb'("password": ?")(?:[^"\\]|\\.)*', rb"\1" + HIDDEN.encode(), body)


def _phrase(status: int) -> str:
    try:
        return HTTPStatus(status).phrase
    except ValueError:
        return ""
