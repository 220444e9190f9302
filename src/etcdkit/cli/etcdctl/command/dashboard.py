"""etcdctl dashboard: serves the page of the members' dashboard on 127.0.0.1, for any etcd from 3.4 on.

    browser > HTTP server on a free port > client with etcdctl's endpoints, certificates and user > cluster

The page's requests use that client, so they must carry a secret, which only the printed address contains.
"""

import asyncio
import secrets
import sys
from typing import Final

from etcdkit.api.dashboard.app import PREFIX, Dashboard
from etcdkit.api.dashboard.guard import Guard
from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.exits import BAD_ARGS, BAD_CONNECTION, ERROR, Exit
from etcdkit.cli.etcdctl.dashboard.certificate import find_certificate_user
from etcdkit.cli.etcdctl.dashboard.forwarder import Forwarder
from etcdkit.cli.etcdctl.dashboard.http_server import DashboardServer
from etcdkit.cli.etcdctl.session import Session

ADDRESS: Final = "127.0.0.1"
PORT_MAX: Final = 65535


def run(session: Session) -> None:
    port = session.flags.integer("port")
    if session.words or not 0 <= port <= PORT_MAX:
        raise Exit(BAD_ARGS, "dashboard command accepts no arguments, and a port up to 65535")
    session.settle()
    asyncio.run(_serve(session, port))


async def _serve(session: Session, port: int) -> None:
    """Serve until the process is interrupted."""
    secret = secrets.token_urlsafe(24)
    has_token = bool(session.flags.string("auth-jwt-token"))
    user = "" if has_token else session.flags.string("user").partition(":")[0]
    page_session = {
        "server": ", ".join(session.endpoints),
        "user": user or find_certificate_user(session.flags.string("cert")),
        "has_login": False,
        "has_auth": bool(user) or has_token,
    }
    forwarder = Forwarder(session)
    try:
        await forwarder.check_password()
    except EtcdError as error:
        await forwarder.close()
        raise Exit(BAD_CONNECTION, str(error)) from None
    # The names for this machine that a browser can use here; no other page has one of them as its address.
    names: list[str] = []
    dashboard = Dashboard(Guard(secret, lambda host: host in names))
    try:
        server = DashboardServer((ADDRESS, port), dashboard, forwarder, page_session, asyncio.get_running_loop())
    except OSError as error:
        raise Exit(ERROR, f"cannot listen on {ADDRESS}:{port}: {error.strerror}") from None
    names += [f"{name}:{server.server_port}" for name in (ADDRESS, "localhost")]
    server.start()
    print(f"http://{ADDRESS}:{server.server_port}{PREFIX}#secret={secret}")
    print("Open this address in a browser. Press Ctrl+C to end.", file=sys.stderr)
    sys.stdout.flush()
    try:
        await forwarder.keep_connected()
    finally:
        await forwarder.close()
