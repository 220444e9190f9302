"""A pod of the chart records the cluster's first start, and does not bootstrap after that. The API server is a mock."""

import json
import os
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from tests.support.certificates import Authority
from tests.support.harness import free_port, start_etcd
from tests.support.hosts.helm import CHART, render
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=4)

PATH = f"{Path(sys.executable).parent}:{os.defpath}"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


class Patches(BaseHTTPRequestHandler):
    def do_PATCH(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.patches.append((self.path, self.headers["Authorization"], body))
        self.send_response(self.server.status)
        self.end_headers()


@pytest.fixture
def api(tmp_path):
    authority = Authority(tmp_path, "kubernetes")
    pair, context = authority.issue("api"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.cert, pair.key)
    (tmp_path / "ca.crt").write_bytes(authority.cert.read_bytes())
    (tmp_path / "token").write_text("token")
    with HTTPServer(("127.0.0.1", 0), Patches) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.patches, server.status = [], 200
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize("has_password", [False, True])
def test_a_pod_is_ready_only_after_the_start_is_recorded(tmp_path, api, has_password):
    port = free_port()
    (tmp_path / "password").write_text("secret")
    statefulset = render({"passwordSecret": "root" if has_password else ""})["StatefulSet/etcd"]
    words = statefulset["spec"]["template"]["spec"]["containers"][0]["startupProbe"]["exec"]["command"]
    for old, new in ((ACCOUNT, tmp_path), ("/secrets/root", tmp_path), ("2379", port)):
        words = [word.replace(old, str(new)) for word in words]
    service = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(api.server_port)}

    def probe(**variables):
        environment = {"PATH": PATH, "NAMESPACE": "shop", **service, **variables}
        return subprocess.run(words, env=environment, capture_output=True, text=True, check=False)

    assert "not ready yet" in probe().stderr and not api.patches

    with start_etcd(tmp_path, binary=ours_binary("etcd"), client_port=port, flags=["--bcrypt-cost=4"]):
        api.status = 403
        refused = probe()
        assert refused.returncode and "etcd-state through the Kubernetes API: HTTP status 403" in refused.stderr

        api.status = 200
        done = probe()
        assert done.returncode == 0 and ("Authentication Enabled" in done.stdout) == has_password
        record = {"data": {"initial-cluster-state": "existing"}}
        assert api.patches == [("/api/v1/namespaces/shop/configmaps/etcd-state", "Bearer token", record)] * 2

        assert probe(RECORDED_STATE="existing").returncode == 0 and len(api.patches) == 2


@pytest.mark.parametrize(
    ("recorded", "flags", "logged"),
    [
        ("", [], "ready to serve client requests"),
        ("existing", [], "no cluster exists yet"),
        ("existing", ["--initial-cluster-state=existing"], "no cluster exists yet"),
    ],
)
def test_an_empty_member_bootstraps_only_without_the_record(tmp_path, recorded, flags, logged):
    client, peer, log = f"http://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}", tmp_path / "log"
    flags = [
        *("--auto-join", "--name=etcd-0", f"--data-dir={tmp_path}/etcd", f"--initial-cluster=etcd-0={peer}"),
        *(f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"),
        *(f"--listen-client-urls={client}", f"--advertise-client-urls={client}", *flags),
    ]
    command = [sys.executable, CHART / "files/start_member.py", *flags]
    with log.open("w") as output:
        member = subprocess.Popen(command, env={"PATH": PATH, "RECORDED_STATE": recorded}, stderr=output)
    try:
        wait_until(lambda: logged in log.read_text(), log.read_text, needs=member)
    finally:
        member.kill()
        member.wait()

    assert (tmp_path / "etcd/member/wal").exists() != bool(recorded)
    assert ("restore a backup" in log.read_text()) == bool(recorded)
