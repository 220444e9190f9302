"""Which pages and host names a member serves."""

import logging
import socket
from logging.handlers import BufferingHandler

import pytest
from starlette.datastructures import Headers

from etcdkit.api.ops.web_guard import LOGGED_NAMES_MAX
from etcdkit.embed.settings.config import Config
from etcdkit.embed.web_guard import build_web_guard

LOG = logging.getLogger(__name__)
NAMED = {"advertise_client_urls": ("http://Etcd.example:2379",)}
EVERYWHERE = {"listen_client_urls": ("http://0.0.0.0:2379",)}
TWO_PORTS = {"listen_client_urls": ("http://127.0.0.1:2379", "http://192.0.2.1:2379")}
FIREFOX = {
    "user-agent": "Mozilla/5.0 (X11; Linux x86_64; rv:153.0) Gecko/20100101 Firefox/153.0",
    "accept-language": "en-US,en;q=0.9",
}
BROWSERS = {
    "Firefox": FIREFOX,
    "a page in Firefox that hides": {"user-agent": "curl/8", "accept-language": ""},
    "a page in Firefox that imitates Node.js": {"user-agent": "node", "accept-language": "*"},
    "no language": {"user-agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140"},
}
PROGRAMS = {
    "no headers": {},
    "curl": {"user-agent": "curl/8.14.1", "accept": "*/*"},
    "requests": {"user-agent": "python-requests/2.32", "accept-encoding": "gzip, deflate", "connection": "keep-alive"},
    "Node.js": {"user-agent": "node", "accept-language": "*", "sec-fetch-mode": "cors"},
    "PowerShell": {"user-agent": "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1"},
    "a proxy that ends the TLS of a browser": FIREFOX | {"sec-fetch-mode": "navigate"},
}
# The ports that do not check the Host of every client.
OPEN_PORTS = [
    EVERYWHERE,
    {**EVERYWHERE, **NAMED, "server": ("192.0.2.1", 2379)},
    {**TWO_PORTS, "server": ("192.0.2.1", 2379)},
    {"server": ("/run/etcd.sock", None)},
]


def judge(
    host, origin="", *, scheme="http", method="GET", path="/v2/keys", server=("127.0.0.1", 2379), sent=None, **settings
):
    headers = Headers({"host": host, "origin": origin} | (sent or {}))
    scope = {"scheme": scheme, "path": path, "server": server, "headers": headers.raw}
    scope |= {} if scheme.startswith("ws") else {"method": method}
    refusal = build_web_guard(Config(**settings), LOG).find_refusal(scope, headers)
    if refusal is None:
        return 200
    assert {403: b"--cors", 421: b"--host-whitelist"}[refusal.status_code] in refusal.body
    return refusal.status_code


@pytest.mark.parametrize(
    ("host", "origin", "settings", "status"),
    [
        ("localhost:2379", "http://localhost:2379", {}, 200),
        ("[::1]:9", "http://[::1]:9", {}, 200),
        ("etcd.example", "https://etcd.example", NAMED, 200),
        ("localhost:2379", "http://localhost:8000", {}, 403),
        ("localhost:2379", "http://192.0.2.9:2379", {}, 403),
        ("localhost:2379", "null", {}, 403),
        ("localhost:2379", "http://evil.example", {"scheme": "ws"}, 403),
        ("localhost:2379", "http://evil.example", {"path": "/metrics"}, 403),
        ("evil.example:2379", "http://evil.example:2379", EVERYWHERE, 403),
        ("evil.example:2379", "http://evil.example:2379", {"host_whitelist": ("*",)}, 403),
        ("etcd.localhost:2379", "http://etcd.localhost:2379", {"scheme": "ws"}, 200),
        ("etcd.localhost:2379", "http://etcd.localhost:2379", {"host_whitelist": ("*",)}, 403),
        ("etcd.localhost:2379", "http://other.localhost:2379", {}, 403),
        ("front:80", "http://front:80", {"host_whitelist": ("front",)}, 200),
        ("any.example", "https://any.example", {"scheme": "https"}, 200),
        ("any.example", "http://any.example", {"scheme": "wss"}, 403),
        ("localhost", "http://evil.example", {"cors": ("*",)}, 200),
        ("localhost", "https://app.example", {"cors": ("https://App.example:443",)}, 200),
        ("localhost", "https://app.example", {"cors": ("https://app.example:80",)}, 403),
    ],
)
def test_an_origin_is_the_members_own_or_listed(host, origin, settings, status):
    assert judge(host, origin, **settings) == status


@pytest.mark.parametrize(
    ("host", "settings", "status"),
    [
        ("evil.example:2379", {}, 421),
        ("evil.example:2379", TWO_PORTS, 421),
        ("evil.example:2379", {"path": "/health/../v2/keys"}, 421),
        *((host, NAMED, 200) for host in ("LOCALHOST:1", "192.0.2.7", "[::1]:2379", "etcd.example:8", "")),
        *(("sidecar", {"path": path}, 200) for path in ("/health", "/livez", "/readyz/data_corruption", "/metrics")),
        ("service", {"scheme": "https"}, 200),
        ("service", EVERYWHERE, 200),
        ("service", {**TWO_PORTS, "server": ("192.0.2.1", 2379)}, 200),
        ("service", {"server": ("/run/etcd.sock", None)}, 200),
        ("service", {"host_whitelist": ("service",)}, 200),
        ("service", {"host_whitelist": ("*",)}, 200),
    ],
)
def test_a_port_on_loopback_refuses_a_foreign_host(host, settings, status):
    assert judge(host, **settings) == status


@pytest.mark.parametrize(
    "host", ["host.docker.internal:2379", "host.containers.internal", "etcd.localhost:2379", socket.gethostname()]
)
@pytest.mark.parametrize("request_kind", [{}, {"method": "HEAD"}, {"scheme": "ws"}])
def test_local_names_are_known_unless_there_is_a_whitelist(host, request_kind):
    assert judge(host, **request_kind) == 200
    assert judge(host, host_whitelist=("other",), **request_kind) == 421
    assert judge(f"{host.partition(':')[0]}.evil.example", **request_kind) == 421


@pytest.mark.parametrize(
    ("origin", "settings", "status"),
    [
        *(("", {"method": method}, 200) for method in ("POST", "PUT", "DELETE")),
        *(("", {"method": method}, 421) for method in ("GET", "HEAD", "OPTIONS", "PATCH")),
        *((origin, {"method": "POST"}, 421) for origin in ("http://any.example", "null")),
        ("", {"scheme": "ws", "path": "/v3/watch"}, 421),
        ("", {"path": "/version"}, 200),
        ("", {"path": "/version/../v2/keys"}, 421),
        ("", {"path": "/version", "method": "HEAD"}, 421),
        ("", {"path": "/version", "host_whitelist": ("other",)}, 421),
        ("", {"method": "POST", "host_whitelist": ("other",)}, 421),
    ],
)
def test_any_name_will_do_for_a_request_that_no_page_can_use(origin, settings, status):
    assert judge("any.example", origin, **settings) == status


@pytest.mark.parametrize("port", OPEN_PORTS)
@pytest.mark.parametrize("browser", BROWSERS)
def test_every_port_refuses_a_browser_under_a_foreign_host(port, browser):
    for request in ({}, {"method": "HEAD"}, {"path": "/debug/vars"}, {"cors": ("http://app.example:80",)}):
        assert judge("evil.example:2379", sent=BROWSERS[browser], **port, **request) == 421


@pytest.mark.parametrize("port", OPEN_PORTS)
@pytest.mark.parametrize("program", PROGRAMS)
def test_a_program_reaches_a_port_beyond_loopback_by_any_name(port, program):
    assert judge("etcd.default.svc.cluster.local:2379", sent=PROGRAMS[program], **port) == 200


@pytest.mark.parametrize(
    ("host", "settings"),
    [
        *((host, NAMED) for host in ("localhost:2379", "192.0.2.1:2379", "etcd.example:2379")),
        *(("front:2379", {"path": path}) for path in ("/health", "/metrics", "/version", "/proxy/health")),
        ("front:2379", {"scheme": "https"}),
        ("front:2379", {"host_whitelist": ("front",)}),
        ("front:2379", {"host_whitelist": ("*",)}),
        ("front", {"cors": ("http://front:80",)}),
        ("front", {"cors": ("http://front:8080",)}),
        ("front:2379", {"origin": "http://app.example", "cors": ("http://app.example:80",)}),
    ],
)
def test_a_browser_is_served_under_a_known_or_listed_name(host, settings):
    assert judge(host, sent=FIREFOX, **EVERYWHERE, **settings) == 200


def test_each_refused_name_is_logged_once_within_a_bound():
    log, lines = logging.Logger(""), BufferingHandler(10_000)
    log.addHandler(lines)
    guard = build_web_guard(Config(), log)
    scope = {"scheme": "http", "method": "GET", "path": "/v2/keys", "server": ("127.0.0.1", 2379)}
    for count, hosts in ((1, ["a:1", "a:2"]), (LOGGED_NAMES_MAX, [f"host{number}" for number in range(1000)])):
        assert all(guard.find_refusal(scope, {"host": host}) for host in hosts)
        assert len(lines.buffer) == count
