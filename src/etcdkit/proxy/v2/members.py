"""The cluster behind the v2 proxy: its peer URLs, stored in a file, and the client URLs that members publish.

    <data-dir>/proxy/cluster    {"PeerURLs":["http://10.0.0.1:2380", ...]}

The file is written whenever members answer. With it the proxy finds the cluster after a restart, even if all members
that it was started with are gone. Upstream: etcdmain.startProxy, etcdserver.GetClusterFromRemotePeers.
"""

import json
import logging
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from etcdkit.base.disk.files import replace_file
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.settings.errors import StartError
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.state.members import Member

FILE_NAME: Final = "cluster"
# As upstream: enough for a connection and an election.
ASK_SECONDS_MAX: Final = 10.0


def read_cluster_file(path: Path) -> list[str] | None:
    """Return the peer URLs in the file, or None if there is no file. Raise StartError if it cannot be read."""
    try:
        record = json.loads(path.read_bytes())
        return [str(url) for url in record.get("PeerURLs") or ()]
    except FileNotFoundError:
        return None
    except (OSError, ValueError, AttributeError, TypeError) as error:
        raise StartError(f"{path}: {error}") from None


class KnownMembers:
    """The known members of the cluster. `ask` sends a request to a peer port."""

    def __init__(self, path: Path, peer_urls: Sequence[str], ask: Ask, log: logging.Logger) -> None:
        self._path = path
        self._peer_urls = list(peer_urls)
        self._ask = ask
        self._log = log

    async def find_client_urls(self) -> list[str]:
        """Return the client URLs of all members, sorted; none if no member answers."""
        members = await self._ask_for_members()
        if not members:
            text = "failed to get cluster from remote peers"
            reason = "could not retrieve cluster information from the given URLs"
            log_warn(self._log, text, peer_urls=self._peer_urls, error=reason)
            return []
        peer_urls = sorted(url for member in members for url in member.peer_urls)
        self._write(peer_urls)
        if peer_urls != self._peer_urls:
            log_info(self._log, "proxy updated peer URLs", **{"from": self._peer_urls, "to": peer_urls})
        self._peer_urls = peer_urls
        return sorted(url for member in members for url in member.client_urls)

    async def _ask_for_members(self) -> list[Member]:
        """Return the member list of the first peer that answers."""
        for url in self._peer_urls:
            address = f"{url}/members"
            try:
                answer = await self._ask(address, timeout_seconds=ASK_SECONDS_MAX)
                records: list[Any] = json.loads(answer.body)
                return [Member.from_json(json.dumps(record)) for record in records]
            except OSError as error:
                text, reason = "failed to get cluster response", str(error) or "i/o timeout"
            except (ValueError, KeyError, TypeError, AttributeError) as error:
                text, reason = "failed to unmarshal cluster response", str(error)
            log_warn(self._log, text, address=address, error=reason)
        return []

    def _write(self, peer_urls: list[str]) -> None:
        body = json.dumps({"PeerURLs": peer_urls}, separators=(",", ":")).encode()
        try:
            replace_file(self._path, body)
        except OSError as error:
            log_warn(self._log, "proxy failed to write cluster file", error=str(error))
