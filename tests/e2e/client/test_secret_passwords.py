"""A password appears in no output, and on no connection without TLS if the user has asked for TLS."""

import json
import socket
import subprocess
import sys

import pytest

from etcdkit import Client
from tests.support.certificates import Authority
from tests.support.etcdctl import PATIENT_COMMAND, PATIENT_DIAL
from tests.support.harness import clean_environment, free_port
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

ETCDCTL = [ours_binary("etcdctl"), "--dial-timeout=1s", "--command-timeout=1s"]
ETCDCTL2 = [ours_binary("etcdctl"), "--no-sync", "--timeout=1s"]
CLIENT = [sys.executable, "-c", "import etcdkit; c = etcdkit.Client(timeout=1); print(c); c.get('a')"]
LOGIN = {"USER": "root:s3cret"}


@pytest.fixture
def listener():
    """A port that answers nothing. The kernel keeps what clients send."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        yield server


def make_environment(listener, **variables):
    address = f"127.0.0.1:{listener.getsockname()[1]}"
    return clean_environment({f"ETCDCTL_{name}": text.format(address) for name, text in variables.items()})


def run(command, listener, **variables):
    environment = make_environment(listener, **variables)
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert done.returncode != 0
    return done.stdout + done.stderr


@pytest.mark.parametrize(
    ("command", "variables"),
    [
        ([*ETCDCTL, "get", "a"], LOGIN),
        ([*ETCDCTL, "watch", "a"], LOGIN),
        ([*ETCDCTL2, "get", "a"], {"API": "2", "USERNAME": "root:s3cret"}),
        (CLIENT, LOGIN),
        ([*ETCDCTL, "--auth-jwt-token=s3cret", "get", "a"], {}),
    ],
)
def test_a_ca_and_a_password_keep_a_client_from_http(tmp_path, listener, command, variables):
    authority = {"CA_FILE" if "API" in variables else "CACERT": str(Authority(tmp_path, "ca").cert)}

    output = run(command, listener, ENDPOINTS="http://{}", **authority, **variables)

    assert "would get the password unencrypted" in output
    with pytest.raises(BlockingIOError):
        listener.accept()


@pytest.mark.parametrize(
    ("command", "variables"),
    [
        ([ours_binary("etcdctl"), PATIENT_DIAL, PATIENT_COMMAND, "get", "a"], {"INSECURE_SKIP_TLS_VERIFY": "true"}),
        (
            [sys.executable, "-c", "import etcdkit; etcdkit.Client(timeout=None).get('a')"],
            {"INSECURE_TRANSPORT": "false"},
        ),
    ],
)
def test_a_switch_for_tls_covers_an_endpoint_without_a_scheme(listener, command, variables):
    def read_first_byte():
        with listener.accept()[0] as connection:
            connection.settimeout(PATIENCE_SECONDS)
            return connection.recv(1)

    with subprocess.Popen(command, env=make_environment(listener, ENDPOINTS="{}", **LOGIN, **variables)) as process:
        try:
            first = wait_until(read_first_byte, "the client sends", ignoring=BlockingIOError, needs=process)
        finally:
            process.kill()

    assert first == b"\x16"  # a TLS handshake


@pytest.mark.parametrize(
    ("command", "variables", "shown"),
    [
        ([*ETCDCTL, "get", "a"], {"DEST_PASSWORD": "s3cret"}, "ETCDCTL_DEST_PASSWORD"),
        ([*ETCDCTL, "--debug", "get", "a"], LOGIN, "ETCDCTL_USER=root:(hidden)"),
        ([*ETCDCTL, "--debug", "--user=root", "--password=s3cret", "get", "a"], {}, "ETCDCTL_PASSWORD=(hidden)"),
        ([*ETCDCTL, "--debug", "--auth-jwt-token=s3cret", "get", "a"], {}, "JWT_TOKEN=(hidden)"),
        ([*ETCDCTL2, "--debug", "user", "add", 'a:"s3cret'], {"API": "2"}, "(hidden)"),
        ([*ETCDCTL, "endpoint", "health"], {}, "127.0.0.1"),
        ([*ETCDCTL, "endpoint", "status"], {}, "127.0.0.1"),
        (CLIENT, {}, "127.0.0.1"),
    ],
)
def test_no_output_shows_a_password(listener, command, variables, shown):
    output = run(command, listener, ENDPOINTS="http://user:s3cret@{}", **variables)

    assert shown in output
    assert "s3cret" not in output


@pytest.mark.slow(order=5)
def test_a_member_that_advertises_http_and_https_is_asked_with_tls(tmp_path):
    ports = [(free_port(), free_port()) for _ in range(2)]
    urls = [f"http://127.0.0.1:{port},https://127.0.0.1:{port}" for port, _ in ports]
    flags = [[f"--listen-client-urls={each}", f"--advertise-client-urls={each}"] for each in urls]
    binaries = [ours_binary("etcd")] * 2
    with start_etcd_cluster(
        tmp_path, 2, binaries=binaries, ports=ports, own_flags=flags, tls=True, password="s3cret", steady=True
    ) as cluster:
        ours = [ours_binary("etcdctl"), PATIENT_DIAL, PATIENT_COMMAND]
        listed = json.loads(cluster.ctl("endpoint", "status", "--cluster", "-w=json", ctl=ours))
        assert sorted(each["Endpoint"] for each in listed) == sorted(each.client_url for each in cluster.members)

        login = {"user": "root", "password": "s3cret", "ca": cluster.tls.authority.cert}
        with Client(cluster.members[0].client_url, timeout=PATIENCE_SECONDS, **login) as client:
            for member in client.cluster.members():
                client.maintenance.move_leader(member.id)
                wait_until(lambda member=member: client.maintenance.status().leader_id == member.id)
