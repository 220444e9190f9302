"""The dashboard before the other HTTP services of the client port: who gets it, and who may change something."""

import json
from typing import Any

import pytest
from starlette.responses import PlainTextResponse

from etcdkit.api.dashboard.asgi import ALL, LOCAL, DashboardMount
from etcdkit.api.dashboard.guard import HEADER
from tests.unit.api.ops.asgi import Reply, call

OTHER = "10.0.0.9"


def ask(
    target: str = "/dashboard/api/session",
    *,
    client: str = "127.0.0.1",
    reach: str = LOCAL,
    has_auth: bool = False,
    changes_without_auth: bool = False,
    body: bytes = b"{}",
    addresses: list[str] | None = None,
    **headers: str,
) -> Reply:
    def connect(token: str, address: str, common_name: str | None) -> Any:
        if addresses is not None:
            addresses.append(address)

    app = DashboardMount(
        PlainTextResponse("another service"),
        connect,
        hosts=frozenset({"etcd.example"}),
        reach=reach,
        changes_without_auth=changes_without_auth,
        is_auth_enabled=lambda: has_auth,
        session={"server": "m1"},
    )
    own = {HEADER: "1", "host": "127.0.0.1:2379", **{name.replace("_", "-"): value for name, value in headers.items()}}
    return call(app, target, method="POST", headers=own, client=client, body=body)


def test_calls_have_the_address_and_port_of_the_browser() -> None:
    addresses: list[str] = []
    ask(client=OTHER, reach=ALL, addresses=addresses)
    host, _, port = addresses[0].rpartition(":")
    assert host == OTHER and port.isdigit()


def test_other_paths_pass() -> None:
    assert ask("/health").body == ask("/dashboards").body == "another service"


def test_by_default_only_this_machine_has_a_dashboard() -> None:
    assert json.loads(ask().body) == {"server": "m1", "has_auth": False, "may_change": True}
    assert ask(client=OTHER).body == "another service"
    assert ask(x_forwarded_for="10.0.0.9").body == "another service", "it came through a proxy"


@pytest.mark.parametrize(
    ("client", "has_auth", "changes_without_auth", "may_change"),
    [
        ("127.0.0.1", False, False, True),
        (OTHER, False, False, False),
        (OTHER, False, True, True),
        (OTHER, True, False, True),
    ],
)
def test_who_may_change_something(client: str, has_auth: bool, changes_without_auth: bool, may_change: bool) -> None:
    """With authentication, etcd's roles decide."""
    reply = ask(client=client, reach=ALL, has_auth=has_auth, changes_without_auth=changes_without_auth)

    assert json.loads(reply.body)["may_change"] == may_change


def test_pages_of_others_are_refused() -> None:
    assert ask(origin="http://evil.example").status == 403
    assert ask(x_etcd_dashboard="").status == 403
    assert ask(host="evil.example:2379").status == 421
    assert ask(host="etcd.example:2379").status == 200


def test_a_body_has_a_limit() -> None:
    assert ask(body=b" " * (4 * 1024 * 1024 + 1)).status == 413
