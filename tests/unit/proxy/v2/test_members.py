"""The cluster that members tell of, and the file that keeps it."""

import asyncio
import json
from pathlib import Path

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.v2.members import KnownMembers, read_cluster_file
from etcdkit.transport.http1.fetch import HttpAnswer

TOLD = [
    {"id": 2, "peerURLs": ["http://b:1"], "name": "b", "clientURLs": ["http://b:2"]},
    {"id": 1, "peerURLs": ["http://a:1"], "name": "a", "clientURLs": ["http://a:2"]},
]


class Peers:
    """What peer ports answer, by URL; the others are gone."""

    def __init__(self, bodies: dict[str, str]) -> None:
        self._bodies = bodies

    async def ask(self, url: str, *, timeout_seconds: float | None) -> HttpAnswer:
        if url not in self._bodies:
            raise ConnectionRefusedError(111, "connection refused")
        return HttpAnswer(status=200, body=self._bodies[url].encode())


def find(path: Path, bodies: dict[str, str]) -> list[str]:
    members = KnownMembers(path, ["http://gone:1", "http://odd:1", "http://a:1"], Peers(bodies).ask, silent_logger())
    return asyncio.run(members.find_client_urls())


def test_the_first_member_that_answers_is_believed(tmp_path: Path) -> None:
    path = tmp_path / "cluster"

    assert find(path, {"http://odd:1/members": "404", "http://a:1/members": json.dumps(TOLD)}) == [
        "http://a:2",
        "http://b:2",
    ]
    assert path.read_bytes() == b'{"PeerURLs":["http://a:1","http://b:1"]}'
    assert path.stat().st_mode & 0o777 == 0o600
    assert read_cluster_file(path) == ["http://a:1", "http://b:1"]


def test_if_no_member_answers_the_file_stays(tmp_path: Path) -> None:
    assert find(tmp_path / "cluster", {}) == []
    assert read_cluster_file(tmp_path / "cluster") is None


@pytest.mark.parametrize("text", ["", "[]", "{", '{"PeerURLs": 1}'])
def test_a_file_that_cannot_be_read(text: str, tmp_path: Path) -> None:
    path = tmp_path / "cluster"
    path.write_text(text)

    with pytest.raises(StartError, match="cluster: "):
        read_cluster_file(path)
