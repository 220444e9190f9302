"""What the dashboard answers to whom, without a server around it."""

import json
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any

import pytest

from etcdkit.api.dashboard import app as module
from etcdkit.api.dashboard.app import Dashboard, DashboardRequest, Reply
from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields
from etcdkit.api.dashboard.guard import HEADER, Guard
from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.api.dashboard.operations import CHANGES
from etcdkit.base.errors import EtcdError, PermissionDenied, UserEmpty
from tests.support.event_loop import run
from tests.unit.api.dashboard.one_member import with_member

DASHBOARD = Dashboard(Guard("1", lambda host: host == "localhost"))
HEADERS = {"host": "localhost", HEADER: "1"}


# For requests that reach no cluster.
NO_CALLS: Any = None


def post(name: str, body: bytes = b"{}", headers: dict[str, str] | None = None) -> DashboardRequest:
    return DashboardRequest("POST", f"/dashboard/api/{name}", HEADERS if headers is None else headers, body, False)


async def answer(request: DashboardRequest, calls: Any = None, *, may_change: bool = True) -> Reply:
    assert DASHBOARD.refuse(request) is None
    return await DASHBOARD.answer(request, calls or NO_CALLS, may_change=may_change, session={"user": ""})


def fields_of(reply: Reply) -> Any:
    assert isinstance(reply.body, bytes)
    return json.loads(reply.body)


def test_every_answer_forbids_frames_and_foreign_scripts() -> None:
    refused = DASHBOARD.refuse(post("overview", headers={"host": "localhost"}))
    assert refused is not None and refused.status == 403
    page = run(answer(DashboardRequest("GET", "/dashboard/", HEADERS, b"", False)))
    for reply in (refused, page, run(answer(post("session"))), run(answer(post("nothing")))):
        policy = reply.headers["content-security-policy"]
        assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy and "unsafe" not in policy
        assert reply.headers["x-content-type-options"] == "nosniff" and "set-cookie" not in reply.headers
        assert not [name for name in reply.headers if name.startswith("access-control")]


def test_methods_and_paths() -> None:
    for method, path, status in (
        ("GET", "/dashboard/api/overview", 405),
        ("POST", "/dashboard/", 405),
        ("OPTIONS", "/dashboard/api/overview", 405),
    ):
        refused = DASHBOARD.refuse(DashboardRequest(method, path, HEADERS, b"", False))
        assert refused is not None and refused.status == status
    assert run(answer(post("nothing"))).status == 404
    assert run(answer(DashboardRequest("GET", "/dashboard/nothing", HEADERS, b"", False))).status == 404
    moved = run(answer(DashboardRequest("GET", "/dashboard", HEADERS, b"", False)))
    assert (moved.status, moved.headers["location"]) == (308, "/dashboard/")


@pytest.mark.parametrize("name", CHANGES)
def test_a_read_only_page_changes_nothing(name: str) -> None:
    reply = run(answer(post(name), may_change=False))

    assert reply.status == 403 and "only reads" in fields_of(reply)["error"]


@pytest.mark.parametrize(("error", "status"), [(PermissionDenied(), 403), (UserEmpty(), 401)])
def test_errors_have_their_status(monkeypatch: pytest.MonkeyPatch, error: EtcdError, status: int) -> None:
    async def failing(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
        raise error

    async def failing_late(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes]:
        if fields.flag("begin"):
            yield b"first\n"
        raise error

    monkeypatch.setattr(module, "READS", {"key": failing})
    monkeypatch.setattr(module, "STREAMS", {"watch": failing_late})

    async def scenario() -> None:
        for name in ("key", "watch"):
            reply = await answer(post(name))
            assert reply.status == status and fields_of(reply) == {"error": error.text, "code": error.code}
        late = await answer(post("watch", b'{"begin": true}'))
        assert late.status == 200 and not isinstance(late.body, bytes)
        pieces = [piece async for piece in late.body]
        assert pieces[0] == b"first\n" and json.loads(pieces[1])["error"] == error.text

    run(scenario())


def test_a_request_reaches_the_cluster(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        assert fields_of(await answer(post("count"), calls)) == {"count": 2, "revision": 3}
        assert (await answer(post("count", b'{"prefix": 1}'), calls)).status == 400

    with_member(tmp_path, scenario, b"a", b"b")
