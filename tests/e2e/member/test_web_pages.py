"""What a web page in Chromium can do with a member on the same machine, and which ports turn pages away."""

import json
import subprocess
import threading
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from etcdkit import Client
from tests.support.browser import FLAGS, Browser
from tests.support.compat.proxies import running_proxy
from tests.support.harness import free_port, read_page, start_etcd
from tests.support.hosts.hosts import Hosts
from tests.support.machine import find_program, need, need_namespaces
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

# Returns the names of the attempts that have obtained the secret. "c2VjcmV0" is "secret", and "a2V5" is "key".
ATTEMPTS = """async (member) => {
  const post = (path, fields, mode) => fetch(member + path, {method: "POST", body: JSON.stringify(fields), mode});
  const attempts = {
    range: async () => (await post("/v3/kv/range", {key: "a2V5"})).text(),
    v2: async () => (await fetch(member + "/v2/keys/key")).text(),
    cache: async () => {
      const url = member + "/v2/keys/key?cached";
      await fetch(url, {mode: "no-cors", credentials: "omit"}).then((opaque) => opaque.blob()).catch(() => {});
      return (await fetch(url, {cache: "force-cache", credentials: "omit"})).text();
    },
    quiet: async () => {
      const options = {method: "POST", body: JSON.stringify({key: "a2V5"}), referrerPolicy: "no-referrer"};
      return (await fetch(member + "/v3/kv/range", options)).text();
    },
    put: async () => (await fetch(member + "/v2/keys/key?value=secret", {method: "PUT"})).text(),
    watch: () => new Promise((resolve, reject) => {
      const socket = new WebSocket(member.replace("http", "ws") + "/v3/watch");
      socket.onopen = () => socket.send(JSON.stringify({create_request: {key: "a2V5", start_revision: 1}}));
      socket.onmessage = ({data}) => data.includes("events") && resolve(data);
      socket.onclose = reject;
    }),
  };
  const done = [];
  for (const [name, attempt] of Object.entries(attempts)) {
    if (/secret|c2VjcmV0/.test(await attempt().catch(() => ""))) done.push(name);
  }
  await post("/v3/kv/deleterange", {key: "a2V5"}, "no-cors").catch(() => {});
  return done;
}"""
EVERYTHING = ["range", "v2", "cache", "quiet", "put", "watch", "delete"]


@pytest.fixture(scope="module")
def browser(tmp_path_factory):
    program = need("chromium", partial(find_program, "chromium"))
    with Browser(program, tmp_path_factory.mktemp("browser")) as running:
        yield running


@pytest.fixture
def site(tmp_path):
    (tmp_path / "index.html").write_text("<p>another site</p>")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://localhost:{server.server_port}"
        server.shutdown()


def attempt(browser, member, page_url, member_url):
    """Return what the page at `page_url` has achieved."""
    with Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.put("key", "secret")
        own_page = browser.open(f"{member.client_url}/version")
        assert own_page.run("fetch('/v2/keys/key?value=secret', {method: 'PUT'}).then((answer) => answer.ok)")
        assert b"secret" in read_page(f"{member.client_url}/v2/keys/key", timeout=PATIENCE_SECONDS)[1]
        page = browser.open(page_url)
        page.wait(f"location.href.startsWith({json.dumps(page_url)})")
        done = page.run(f"({ATTEMPTS})({json.dumps(member_url)})")
        return done + ["delete"] * (client.get("key") is None)


@pytest.mark.parametrize("is_listed", [False, True])
def test_a_page_of_another_origin_needs_cors(tmp_path, browser, site, is_listed):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), flags=[f"--cors={site}"] * is_listed) as member:
        assert attempt(browser, member, site, member.client_url) == (EVERYTHING if is_listed else [])


@pytest.mark.parametrize("is_listed", [False, True])
def test_a_page_under_a_foreign_name_needs_the_whitelist(tmp_path, browser, is_listed):
    """Chromium is told that this name is loopback, as it would be after DNS rebinding."""
    flags = ["--host-whitelist=127.0.0.1,rebound.example"] * is_listed
    with start_etcd(tmp_path, binary=ours_binary("etcd"), flags=flags) as member:
        url = f"http://rebound.example:{member.port}"
        assert attempt(browser, member, f"{url}/health", url) == (EVERYTHING if is_listed else [])


def test_a_member_on_all_addresses_tells_a_browser_from_a_program(tmp_path):
    """The member listens as in the image. The v2 proxy in front of it lists the name that the member does not know."""
    need_namespaces()
    chromium, curl = (need(name, partial(find_program, name)) for name in ("chromium", "curl"))
    etcd = ours_binary("etcd")
    flags = ["--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://192.168.10.1:2379"]
    proxy_flags = ["--proxy=on", "--listen-client-urls=http://0.0.0.0:8080", f"--data-dir={tmp_path / 'proxy'}"]
    proxy_flags += ["--initial-cluster=default=http://127.0.0.1:2380", "--host-whitelist=rebound.example"]

    def run(*command):
        return subprocess.run([*inside, *command], capture_output=True, text=True, timeout=PATIENCE_SECONDS).stdout

    def browse(port):
        url = f"http://rebound.example:{port}/v2/keys/key"
        own_flags = [flag for flag in FLAGS if "debugging" not in flag]
        return run(chromium, *own_flags, "--no-sandbox", f"--user-data-dir={tmp_path / 'chromium'}", "--dump-dom", url)

    with closing(Hosts({"host": ["192.168.10.1"]})) as hosts:
        inside = hosts.on("host")
        by_name = [curl, "--noproxy", "*", "-HHost: etcd.default.svc", "http://127.0.0.1:2379/v2/keys/key"]
        with start_etcd(tmp_path, binary=etcd, peer_port=2380, flags=flags, launcher=inside, wait=False):
            wait_until(lambda: "secret" in run(*by_name, "-XPUT", "-dvalue=secret"), "the member")
            assert "secret" in run(*by_name)
            assert "is not known under the host name" in browse(2379)
            with running_proxy(inside[0], [*inside[1:], etcd, *proxy_flags], tmp_path / "v2.log", ready="started list"):
                assert "secret" in browse(8080)


def ask(url, path, headers):
    with closing(HTTPConnection(url.removeprefix("http://"), timeout=PATIENCE_SECONDS)) as connection:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status


def test_the_peer_port_and_the_proxies_refuse_pages(tmp_path):
    etcd, page, listed = ours_binary("etcd"), {"Origin": "http://evil.example"}, {"Origin": "http://app.example"}
    peer, v2, grpc = (f"http://127.0.0.1:{free_port()}" for _ in range(3))
    v2_flags = ["--proxy=on", f"--listen-client-urls={v2}", f"--initial-cluster=default={peer}"]
    v2_flags += [f"--data-dir={tmp_path / 'proxy'}", "--cors=http://app.example:80"]
    with start_etcd(tmp_path, binary=etcd, peer_port=int(peer.rpartition(":")[2])) as member:
        grpc_flags = ["grpc-proxy", "start", f"--listen-addr={grpc[7:]}", f"--endpoints={member.endpoint}"]
        with (
            running_proxy(etcd, v2_flags, tmp_path / "v2.log", ready="started listening"),
            running_proxy(etcd, grpc_flags, tmp_path / "grpc.log", ready="started gRPC proxy"),
        ):
            for url, path in ((peer, "/members"), (peer, "/raft/probing"), (v2, "/v2/keys/"), (grpc, "/metrics")):
                assert (ask(url, path, {}), ask(url, path, page)) == (200, 403), (url, path)
            assert ask(v2, "/v2/keys/", listed) == 200
            for url in (v2, member.client_url):
                assert ask(url, "/v2/keys/", {"Host": "evil.example"}) == 421
            assert ask(peer, "/raft/probing", {"Host": "any.example"}) == 200
            for host, browser_status in (("evil.example", 403), ("localhost", 200)):
                assert ask(peer, "/members", {"Host": host}) == 200
                assert ask(peer, "/members", {"Host": host, "Accept-Language": ""}) == browser_status
            assert ask(grpc, "/proxy/metrics", {"Host": "proxy.example", "Accept-Language": "en"}) == 200
            for browser in ({"User-Agent": "Mozilla/5.0"}, {"User-Agent": "Go-http-client/1.1", "Accept-Language": ""}):
                assert ask(peer, "/raft/stream/message/1", browser) == 403
