"""The dashboard of a member whose tokens are JWTs, which each change to a role makes old."""

import http.client
import json
from contextlib import closing

from etcdkit.testing import EtcdServer
from tests.support.patience import PATIENCE_SECONDS


def test_the_page_is_asked_to_log_in_again_after_a_change_to_a_role(tmp_path):
    def post(operation, token="", **fields):
        with closing(http.client.HTTPConnection(server.endpoint, timeout=PATIENCE_SECONDS)) as connection:
            headers = {"x-etcd-dashboard": "1", "x-etcd-token": token}
            connection.request("POST", f"/dashboard/api/{operation}", json.dumps(fields), headers)
            response = connection.getresponse()
            return response.status, response.read()

    def log_in():
        return json.loads(post("login", name="root", password="secret")[1])["token"]

    (tmp_path / "key").write_text("k" * 32)
    flags = [f"--auth-token=jwt,sign-method=HS256,priv-key={tmp_path}/key"]
    with EtcdServer(root_password="secret", flags=flags) as server:
        token = log_in()
        assert post("add-role", token, role="reader")[0] == 200
        assert post("key", token, key="YQ==")[0] == 401
        assert post("key", log_in(), key="YQ==")[0] == 200
