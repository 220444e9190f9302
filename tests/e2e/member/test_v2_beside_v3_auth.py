"""With v3 authentication on, the v2 API takes anonymous writes only if it is asked for or has been used."""

import re
import socket

from tests.compat.v2_http import ask_once
from tests.harness_cluster import start_etcd_cluster
from tests.ours import ours_binary
from tests.patience import wait_until

WARNING = "v3 authentication does not protect the v2 API"


def find_upload_pool(member):
    """Return the pool that an unfinished v2 upload takes its memory from."""
    in_use = re.compile(r'used_bytes\{kind="(uploads|anonymous)"\} [1-9]')
    host, port = member.endpoint.split(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(b"PUT /v2/keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\nvalue=")
        return wait_until(lambda: in_use.search(ask_once(member, "GET", "/metrics")[1]))[1]


def test_v2_writes_need_the_flag_or_earlier_keys(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], password="p") as cluster:
        member = cluster.members[0]

        for request in [
            ("PUT", "/v2/keys/a?value=1"),
            ("POST", "/v2/keys/a?value=1"),
            ("PUT", "/v2/keys/d?dir=true"),
            ("PUT", "/v2/auth/users/root", '{"user":"root","password":"p"}'),
            ("PUT", "/v2/auth/enable"),
        ]:
            status, body = ask_once(member, *request)
            assert status == 401 and "--enable-v2=true" in body, request
        assert ask_once(member, "GET", "/v2/keys/")[0] == 200
        assert find_upload_pool(member) == "anonymous"

        member.restart(flags=["--enable-v2=true"])
        assert ask_once(member, "PUT", "/v2/keys/_hidden?value=1")[0] == 201
        assert find_upload_pool(member) == "uploads"
        assert WARNING not in member.log_path.read_text()

        assert ask_once(member, "DELETE", "/v2/keys/_hidden")[0] == 200

        member.restart(flags=[])
        assert ask_once(member, "PUT", "/v2/keys/b?value=1")[0] == 201
        wait_until(lambda: WARNING in member.log_path.read_text())
