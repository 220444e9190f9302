"""With v3 authentication on, the v2 API is closed, unless it is asked for or has users of its own."""

import re
import socket
from urllib.request import Request, urlopen

from tests.support.compat.v2_auth_calls import basic
from tests.support.compat.v2_http import ask_once
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

WARNING = "v3 authentication closes the v2 API"


def find_upload_pool(member):
    """Return the pool that an unfinished v2 upload takes its memory from."""
    in_use = re.compile(r'used_bytes\{kind="(uploads|anonymous)"\} [1-9]')
    host, port = member.endpoint.split(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(b"PUT /v2/keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\nvalue=")
        return wait_until(lambda: in_use.search(ask_once(member, "GET", "/metrics")[1]))[1]


def test_a_running_member_warns_when_authentication_closes_its_v2_keys(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster:
        [member] = cluster.members
        assert ask_once(member, "PUT", "/v2/keys/a?value=1")[0] == 201

        cluster.enable_authentication("p")

        wait_until(lambda: member.count(WARNING) == 1)


def test_v2_needs_the_flag_or_its_own_authentication(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], password="p") as cluster:
        member = cluster.members[0]

        for request in [
            ("GET", "/v2/keys/"),
            ("GET", "/v2/keys/a?wait=true"),
            ("GET", "/v2/auth/users"),
            ("PUT", "/v2/keys/a?value=1"),
            ("POST", "/v2/keys/a?value=1"),
            ("PUT", "/v2/keys/d?dir=true"),
            ("PUT", "/v2/auth/users/root", '{"user":"root","password":"p"}'),
            ("PUT", "/v2/auth/enable"),
        ]:
            status, body = ask_once(member, *request)
            assert status == 401 and "--enable-v2=true" in body, request
        assert find_upload_pool(member) == "anonymous"

        member.restart(flags=["--enable-v2=true"])
        assert ask_once(member, "PUT", "/v2/keys/_hidden?value=1")[0] == 201
        assert find_upload_pool(member) == "uploads"
        assert WARNING not in member.log_path.read_text()

        member.restart(flags=[])
        assert ask_once(member, "GET", "/v2/keys/_hidden")[0] == 401
        wait_until(lambda: WARNING in member.log_path.read_text())

        member.restart(flags=["--enable-v2=true"])
        assert ask_once(member, "PUT", "/v2/auth/users/root", '{"user":"root","password":"p"}')[0] == 201
        assert ask_once(member, "PUT", "/v2/auth/enable")[0] == 200

        member.restart(flags=[])
        assert ask_once(member, "GET", "/v2/keys/_hidden")[0] == 401
        as_root = Request(f"{member.client_url}/v2/keys/_hidden", headers=basic("root", "p"))
        with urlopen(as_root, timeout=PATIENCE_SECONDS) as response:
            assert b'"value":"1"' in response.read()
