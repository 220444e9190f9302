"""etcdctl dashboard as a program: its secret, and what it refuses."""

import http.client
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.main import run
from tests.support.harness import clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary


@pytest.mark.parametrize("words", [["dashboard", "x"], ["dashboard", "--port=65536"], ["dashboard", "--port=-1"]])
def test_arguments(words: list[str]) -> None:
    with pytest.raises(Exit, match="accepts no arguments") as caught:
        run(words)
    assert caught.value.code == BAD_ARGS


@pytest.mark.slow
def test_only_who_knows_the_address_uses_the_lent_user(tmp_path: Path) -> None:
    """Against the real etcd 3.5.1."""
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as etcd:
        command = [str(ours_binary("etcdctl")), f"--endpoints={etcd.endpoint}", "dashboard"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=clean_environment()) as process:
            try:
                assert process.stdout is not None
                url = urlsplit(process.stdout.readline().decode().strip())
                secret = url.fragment.removeprefix("secret=")
                assert url.hostname == "127.0.0.1" and len(secret) >= 32

                def ask(**headers: str) -> tuple[int, bytes]:
                    connection = http.client.HTTPConnection(url.netloc, timeout=PATIENCE_SECONDS)
                    names = {name.replace("_", "-"): value for name, value in headers.items()}
                    connection.request("POST", "/dashboard/api/overview", b"{}", names)
                    response = connection.getresponse()
                    found = response.status, response.read()
                    connection.close()
                    return found

                status, body = ask(X_Etcd_Dashboard=secret)
                assert status == 200 and b'"version":"3.5.1"' in body and b'"puts":' in body
                assert ask()[0] == 403, "another program of this machine"
                assert ask(X_Etcd_Dashboard="1")[0] == 403
                assert ask(X_Etcd_Dashboard=secret, Origin="http://evil.example")[0] == 403, "another page"
                assert ask(X_Etcd_Dashboard=secret, Host="evil.example")[0] == 421, "DNS rebinding"
            finally:
                process.terminate()
