"""Discovery by URL: the token is a directory in the v2 keys of another etcd.

    <url>/_config/size    the number of members of the cluster
    <url>/<hex id>        one member: name=peer URL,...

A registration is created once and never overwritten: a member that lost its data and registers again gets "duplicate
id".

Upstream: server/etcdserver/api/v2discovery, client/v2.
"""

import asyncio
import json
import logging
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import SplitResult, quote, urlencode, urljoin, urlsplit

from etcdkit.base.display.passwords import hide_url_password
from etcdkit.base.go.urls import SOCKET_SCHEMES, UrlError, parse_url
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.discovery.attempts import BAD_ENDPOINT, BAD_SIZE, DUPLICATE_ID, FULL, SIZE_MAX, Backoff, Refused
from etcdkit.transport.http1.fetch import HttpAnswer, HttpFailed, fetch, split_url
from etcdkit.transport.tls import Credentials, TlsClient, TlsSettings

# Upstream's client.DefaultRequestTimeout.
REQUEST_SECONDS_MAX: Final = 5.0
# Enough for a thousand members with long URLs.
ANSWER_BYTES_MAX: Final = 4 * 1024 * 1024
REDIRECTIONS_MAX: Final = 10
NODE_EXISTS: Final = 105
EVENT_INDEX_CLEARED: Final = 401
_URL_ADVICE: Final = "check scheme, host and port, and write special characters of the password as %XX"


class Unavailable(Exception):
    """The service did not answer, or is temporarily not able to."""


class RegistryError(Exception):
    """An error from the service. `str()` has the form of etcd's v2 client."""

    def __init__(self, code: int, message: str, cause: str, index: int) -> None:
        super().__init__(f"{code}: {message} ({cause}) [{index}]")
        self.code = code


@dataclass(frozen=True, slots=True, kw_only=True)
class RegistryNode:
    """One registered member."""

    key: str
    value: str
    created_index: int

    @property
    def name(self) -> str:
        return self.key.rpartition("/")[2]


class V2Discovery:
    """The discovery of one member with one token; without a `member_id`, that of a proxy, which only reads."""

    def __init__(
        self, url: str, proxy: str, member_id: int | None, log: logging.Logger, *, backoff_unit_seconds: float = 1.0
    ) -> None:
        parts = _read_url(url)
        # No request has the URL's user and password, and the log must not.
        self._base = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
        self._directory = parts.path.rstrip("/")
        self._proxy = read_proxy(proxy)
        # As in etcd, there are no flags for this: the system's CAs are trusted, or those that SSL_CERT_FILE names.
        self._credentials = Credentials(TlsSettings(), log)
        self._own_name = "" if member_id is None else format_id(member_id)
        self._log = log
        self._backoff = Backoff(log, url=self._base, unit_seconds=backoff_unit_seconds)

    async def join(self, registration: str) -> tuple[list[str], int]:
        """Register, wait for the others, return all registrations and the cluster's size. Raise Refused."""
        if self._proxy:
            log_info(self._log, "running proxy with discovery", proxy_url=hide_url_password(self._proxy))
        try:
            # First check whether the cluster is already complete: then do not register.
            await self._look()
            await self._register(registration)
            nodes = await self._wait_nodes(*await self._look())
        except RegistryError as error:
            raise Refused(str(error)) from None
        return [node.value for node in nodes], len(nodes)

    async def find_cluster(self) -> tuple[list[str], int]:
        """Wait until the cluster is complete; return its registrations and its size. Raise Refused."""
        try:
            nodes = await self._wait_nodes(*await self._look())
        except RegistryError as error:
            raise Refused(str(error)) from None
        return [node.value for node in nodes], len(nodes)

    async def _register(self, registration: str) -> None:
        path = f"{self._directory}/{self._own_name}"
        try:
            await self._ask("PUT", path, {"prevExist": "false"}, {"value": registration})
        except RegistryError as error:
            raise Refused(DUPLICATE_ID if error.code == NODE_EXISTS else str(error)) from None
        except Unavailable as error:
            # It is unknown whether this member was registered; upstream gives up here, too.
            raise Refused(str(error)) from None

    async def _look(self) -> tuple[list[RegistryNode], int, int]:
        """Return the registered members in their order, the cluster's size, and the index of this state."""
        while True:
            path = f"{self._directory}/_config/size"
            try:
                size = _read_size(await self._ask("GET", path, {"quorum": "false"}))
                path = self._directory
                answer = await self._ask("GET", path, {"quorum": "false", "recursive": "false", "sorted": "false"})
                break
            except Unavailable as error:
                text = "failed to get from discovery server"
                log_warn(self._log, text, discovery_url=self._base, path=path, error=str(error))
            await self._backoff.wait("cluster status check")
        nodes = _read_nodes(answer)
        if self._own_name and self._own_name not in [node.name for node in nodes[:size]] and len(nodes) >= size:
            raise Refused(FULL)
        return nodes, size, int(answer.headers.get("x-etcd-index", "0"))

    async def _wait_nodes(self, nodes: list[RegistryNode], size: int, index: int) -> list[RegistryNode]:
        while True:
            for node in nodes[:size]:
                self._log_found(node)
            try:
                return await self._collect(nodes[:size], size, index)
            except Unavailable as error:
                log_warn(self._log, "error while waiting for peers", discovery_url=self._base, error=str(error))
            await self._backoff.wait("waiting for other nodes")
            nodes, size, index = await self._look()

    async def _collect(self, found: list[RegistryNode], size: int, index: int) -> list[RegistryNode]:
        while len(found) < size:
            text = "found peers from discovery server; waiting for more"
            needed = size - len(found)
            log_info(self._log, text, discovery_url=self._base, found_peers=len(found), needed_peers=needed)
            node = await self._next_change(index + 1)
            index = max(index + 1, node.created_index)
            is_member = self._directory.endswith(node.key.rpartition("/")[0])  # and not the size, for example
            if is_member and node.value and node.name not in [known.name for known in found]:
                self._log_found(node)
                found.append(node)
        text = "found all needed peers from discovery server"
        log_info(self._log, text, discovery_url=self._base, found_peers=len(found))
        return found

    async def _next_change(self, index: int) -> RegistryNode:
        """Return the node of the first change at or after `index`; wait without a time limit."""
        query = {"wait": "true", "recursive": "true", "waitIndex": str(index)}
        try:
            answer = await self._ask("GET", self._directory, query, timeout_seconds=None)
        except RegistryError as error:
            if error.code == EVENT_INDEX_CLEARED:
                raise Unavailable(str(error)) from None  # this index is no longer available: start again
            raise
        return _read_node(_record(answer)["node"], "modifiedIndex")

    def _log_found(self, node: RegistryNode) -> None:
        if node.name == self._own_name:
            log_info(self._log, "found self from discovery server", discovery_url=self._base, self=node.name)
        else:
            log_info(self._log, "found peer from discovery server", discovery_url=self._base, peer=node.name)

    # -- one request

    async def _ask(
        self,
        method: str,
        path: str,
        query: dict[str, str],
        form: dict[str, str] | None = None,
        *,
        timeout_seconds: float | None = REQUEST_SECONDS_MAX,
    ) -> HttpAnswer:
        """Return the response if it is successful. Raise V2Error, Unavailable or Refused."""
        url = f"{self._base}{quote(path)}?{urlencode(query)}"
        headers = {"Content-Type": "application/x-www-form-urlencoded"} if form else {}
        for _ in range(REDIRECTIONS_MAX):
            if (scheme := urlsplit(url).scheme) in SOCKET_SCHEMES:  # a redirect must not reach this machine's sockets
                raise Unavailable(f'{url}: unsupported protocol scheme "{scheme}"')
            try:
                answer = await fetch(
                    url,
                    method=method,
                    body=urlencode(form).encode() if form else b"",
                    headers=headers,
                    timeout_seconds=timeout_seconds,
                    body_bytes_max=ANSWER_BYTES_MAX,
                    proxy=self._proxy,
                    tls=TlsClient(self._credentials, loop=asyncio.get_running_loop()),
                )
            except HttpFailed as error:
                raise Unavailable(str(error)) from None
            except OSError as error:
                raise Unavailable(f"{url}: {str(error) or 'context deadline exceeded'}") from None
            if answer.status // 100 != 3 or "location" not in answer.headers:
                return _judge(answer)
            url = urljoin(url, answer.headers["location"])
        raise Unavailable("too many redirects")


def _read_url(text: str) -> SplitResult:
    """Return the parts of --discovery. Raise Refused."""
    shown = hide_url_password(text)
    try:
        # An invalid URL may have its password in the port or the path, which each request would log.
        return urlsplit(text) if shown == text else split_url(text)
    except (ValueError, HttpFailed) as error:
        reason = error if shown == text else _URL_ADVICE
        raise Refused(f"invalid discovery URL {json.dumps(shown, ensure_ascii=False)}: {reason}") from None


def read_proxy(text: str) -> str:
    """Return the URL of the proxy in --discovery-proxy, or an empty text. Raise Refused."""
    if not text:
        return ""
    shown = hide_url_password(text)
    try:
        url = _with_scheme(text)
        if shown != text:
            split_url(url)  # now, or each request would log it
    except (UrlError, HttpFailed) as error:
        # The parsers' errors quote the text, or a part of it.
        reason = error if shown == text else _URL_ADVICE
        raise Refused(f"invalid proxy address {json.dumps(shown, ensure_ascii=False)}: {reason}") from None
    return url


def _with_scheme(text: str) -> str:
    """Raise UrlError."""
    with_scheme = f"http://{text}"
    try:
        return text if parse_url(text).scheme.startswith("http") else with_scheme
    except UrlError:
        with suppress(UrlError):
            parse_url(with_scheme)
            return with_scheme
        raise


def _judge(answer: HttpAnswer) -> HttpAnswer:
    if answer.status // 100 == 5:
        reason = "has no leader" if answer.status == 503 else f"returns server error [{answer.status}]"
        raise Unavailable(f"client: etcd cluster is unavailable or misconfigured; etcd member {reason}")
    record = _record(answer)
    if answer.status not in (200, 201):
        fields = [record.get(name, "") for name in ("message", "cause")]
        try:
            code, index = int(record.get("errorCode", 0)), int(record.get("index", 0))
        except TypeError, ValueError:
            raise Refused(BAD_ENDPOINT) from None
        raise RegistryError(code, str(fields[0]), str(fields[1]), index)
    if not isinstance(record.get("node"), dict):
        raise Refused(BAD_ENDPOINT)
    return answer


def _record(answer: HttpAnswer) -> dict[str, Any]:
    try:
        record = json.loads(answer.body)
    except ValueError:
        raise Refused(BAD_ENDPOINT) from None
    if not isinstance(record, dict):
        raise Refused(BAD_ENDPOINT)
    return record


def _read_size(answer: HttpAnswer) -> int:
    text = str(_record(answer)["node"].get("value", ""))
    if not (text.isascii() and text.isdigit()) or not 0 < int(text) <= SIZE_MAX:
        raise Refused(BAD_SIZE)
    return int(text)


def _read_nodes(answer: HttpAnswer) -> list[RegistryNode]:
    """Return the registered members in the order of registration."""
    records = _record(answer)["node"].get("nodes") or []
    if not isinstance(records, list):
        raise Refused(BAD_ENDPOINT)
    nodes = [_read_node(record, "createdIndex") for record in records]
    return sorted((node for node in nodes if node.name != "_config"), key=lambda node: node.created_index)


def _read_node(record: Any, index_name: str) -> RegistryNode:
    try:
        return RegistryNode(
            key=str(record["key"]), value=str(record.get("value", "")), created_index=int(record[index_name])
        )
    except KeyError, TypeError, ValueError, AttributeError:
        raise Refused(BAD_ENDPOINT) from None
