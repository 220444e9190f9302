"""ETCDCTL_BEHAVE_AS, and the flags of etcd 3.6 and 3.7. Outputs: test_outputs_of_versions_real.py."""

import fcntl
import io
import socket
import subprocess
import time

import pytest

from etcdkit.base.behavior import V3_5, V3_6, V3_7
from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.behave_as import read_behavior
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.common.printer.base import EndpointStatus
from etcdkit.cli.common.printer.choice import make_printer
from etcdkit.cli.common.printer.table import table_lines
from etcdkit.cli.etcdctl.command.txn import parse_operation
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of
from etcdkit.cli.etcdutl import main as etcdutl
from etcdkit.cli.etcdutl import table as etcdutl_table
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.client.rpc import RpcClient, method
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS


def run(program, *words, **variables):
    command = [ours_binary(program), *words]
    environment = clean_environment(variables)
    return subprocess.run(command, capture_output=True, text=True, env=environment, timeout=PATIENCE_SECONDS)


def test_no_value_means_3_5():
    assert read_behavior({}) is read_behavior({"ETCDCTL_BEHAVE_AS": ""}) is V3_5


@pytest.mark.medium
@pytest.mark.parametrize("program", ["etcdctl", "etcdutl"])
def test_both_programs_read_the_variable(program):
    assert run(program, "version", ETCDCTL_BEHAVE_AS="3.7").stdout.endswith(f"{V3_7.version}\nAPI version: 3.7\n")
    refused = run(program, "version", ETCDCTL_BEHAVE_AS="3.6.1")
    assert (refused.returncode, refused.stdout) == (128, "")
    assert refused.stderr == 'Error: invalid value "3.6.1" for ETCDCTL_BEHAVE_AS (valid values: 3.5, 3.6, 3.7)\n'


def status_text(format_, status, behavior):
    out = io.BytesIO()
    make_printer(format_, out, hex_wanted=False, behavior=behavior).endpoint_status([EndpointStatus("a:1", status)])
    return out.getvalue().decode()


@pytest.mark.parametrize("format_", ["simple", "json", "fields", "table"])
def test_a_newer_member_does_not_change_the_output_of_3_5(format_):
    old = rpc.StatusResponse(dbSize=4096)
    new = rpc.StatusResponse(dbSize=4096, storageVersion="3.7.0", dbSizeQuota=9, downgradeInfo={"enabled": True})
    assert status_text(format_, new, V3_5) == status_text(format_, old, V3_5)
    assert "3.7.0" in status_text(format_, new, V3_6)


def test_a_status_without_sizes_is_printed():
    assert ", 0 B, 0 B, 0%, 0 B, " in status_text("simple", rpc.StatusResponse(), V3_6)


def test_a_box_table_keeps_its_shape_with_several_lines_in_a_cell():
    assert table_lines(("id", "x"), [["1", "a\nbc "]], V3_7)[3:5] == ["│  1 │  a │", "│    │ bc │"]


@pytest.mark.parametrize(
    ("line", "behavior", "pauses"),
    [("del a b", V3_5, []), ("del a b", V3_6, [2]), ("del a b --range", V3_7, []), ("del a --prefix", V3_7, [])],
)
def test_the_pause_before_a_range_is_deleted(line, behavior, pauses, monkeypatch, capsys):
    slept = []
    monkeypatch.setattr(time, "sleep", slept.append)

    assert parse_operation(line, behavior).range_end == b"b"

    assert slept == pauses
    assert capsys.readouterr().err == len(pauses) * (
        'Warning: Keys between "a" and "b" will be deleted. Please interrupt the command within next 2 seconds to '
        "cancel. You can provide `--range` flag to avoid the delay.\n"
    )


@pytest.mark.parametrize("line", ["defrag --data-dir {}", "hashkv {}", "migrate --target-version=3.6 --data-dir {}"])
def test_the_wait_for_a_lock_ends_at_the_timeout(line, tmp_path):
    database = tmp_path / "member" / "snap" / "db"
    database.parent.mkdir(parents=True)
    with database.open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        with pytest.raises(Exit) as caught:
            etcdutl.run(["--timeout", "10ms", *(word.format(tmp_path) for word in line.split())])

    assert caught.value.code == 2
    assert caught.value.text == f"failed to open database: timeout: {database} is locked by a running member"


@pytest.mark.parametrize(
    ("words", "behavior", "seconds"), [([], V3_6, None), ([], V3_7, 10), (["--timeout=0"], V3_7, float("inf"))]
)
def test_the_default_of_the_timeout(words, behavior, seconds):
    flags = FlagSet(etcdutl_table.GLOBAL_FLAGS).parse(words)
    assert OfflineSession(flags, behavior).lock_seconds == seconds


@pytest.mark.medium
def test_a_token_instead_of_a_password(etcd_server, etcd):
    endpoints = [f"--endpoints={etcd_server.endpoint}", "--command-timeout=60s"]
    with RpcClient([etcd_server.endpoint], command_timeout=PATIENCE_SECONDS) as client:
        client.kv.put(b"a", b"1")
        etcd.auth.add_user("root", "secret")
        etcd.auth.grant_role("root", "root")
        client.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
        token = client.auth.authenticate(b"root", b"secret").token.decode()

    assert run("etcdctl", *endpoints, "get", "a", "--stream", ETCDCTL_AUTH_JWT_TOKEN=token).stdout == "a\n1\n"
    # No password is asked for. `lock` uses the asynchronous client.
    assert run("etcdctl", *endpoints, "--user=root", f"--auth-jwt-token={token}", "lock", "x", "true").returncode == 0
    assert "invalid auth token" in run("etcdctl", *endpoints, "--auth-jwt-token=wrong", "watch", "a").stderr
    assert "white space" in run("etcdctl", *endpoints, f"--auth-jwt-token={token}\n", "get", "a").stderr

    flags = FlagSet(flags_of([ROOT, ROOT.find_child("make-mirror")])).parse([f"--auth-jwt-token={token}"])
    with Session(flags, {}).new_client([etcd_server.endpoint], side="dest-") as destination:
        with pytest.raises(EtcdError, match="user name is empty"):
            destination.kv.get(b"a", timeout=PATIENCE_SECONDS)


@pytest.mark.medium
def test_a_stream_from_a_silent_server_ends_at_the_timeout():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoints = f"--endpoints=127.0.0.1:{silent.getsockname()[1]}"
        done = run("etcdctl", endpoints, "--command-timeout=200ms", "get", "a", "--stream")

    assert (done.returncode, done.stderr.splitlines()[-1]) == (1, "Error: context deadline exceeded")
