"""Long-running commands of etcdctl report an outage, instead of waiting silently."""

import asyncio
import socket
import subprocess
import time
from contextlib import AsyncExitStack, ExitStack
from functools import partial
from types import SimpleNamespace

import pytest

from etcdkit.api.dashboard.fields import Fields
from etcdkit.api.dashboard.members import overview
from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.dashboard.forwarder import Forwarder
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of
from etcdkit.client.rpc import caller
from etcdkit.client.rpc.client import RpcClient
from etcdkit.testing import EtcdCluster
from tests.e2e.followers import Follower
from tests.support.harness import clean_environment
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

INTERRUPTED = b"watch is interrupted (etcdserver: no leader); retrying\n"
RESUMED = b"watch has resumed\n"


def start_watch(stack, member, *words):
    return start(stack, member, "watch", *words)


def start(stack, member, *words, api="3"):
    endpoint = member.client_url if api == "2" else member.endpoint
    command = [ours_binary("etcdctl"), f"--endpoints={endpoint}", *words]
    variables = clean_environment() | {"ETCDCTL_API": api}
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    process = stack.enter_context(subprocess.Popen(command, env=variables, bufsize=0, **pipes))
    stack.callback(process.kill)
    return process


def read_event(watch):
    return b"".join(watch.stdout.readline() for _ in range(3))


def test_a_watch_says_once_that_there_is_no_leader_and_goes_on(tmp_path):
    with start_etcd_cluster(tmp_path, 2, binaries=[ours_binary("etcd")] * 2) as cluster, ExitStack() as stack:
        near, far = cluster.members
        cluster.ctl("put", "key", "before")
        early = start_watch(stack, near, "key", "--rev=1")
        assert read_event(early) == b"PUT\nkey\nbefore\n"

        far.kill()
        assert early.stderr.readline() == INTERRUPTED
        late = start_watch(stack, near, "--interactive")
        late.stdin.write(b"watch key --rev=3\n")
        assert late.stderr.readline() == INTERRUPTED
        old_api = start(stack, near, "--no-sync", "watch", "key", api="2")
        assert old_api.stderr.readline() == INTERRUPTED
        write = "--no-sync", "--timeout=200ms", "set", "other", "value"
        wait_until(lambda: b"it cannot reach a quorum" in start(stack, near, *write, api="2").stderr.read())
        far.start()
        wait_until(lambda: cluster.ctl("put", "key", "after"), ignoring=RuntimeError)

        for watch in early, late:
            assert watch.stderr.readline() == RESUMED
            assert read_event(watch) == b"PUT\nkey\nafter\n"


@pytest.mark.parametrize("password", ["", "secret"])
def test_a_command_that_times_out_without_a_quorum_says_so(password):
    with EtcdCluster(2, root_password=password) as cluster, ExitStack() as stack:
        near, far = cluster.members
        far.kill()
        cause = f"The member at {near.endpoint} has no leader".encode()

        def names_cause(*words):
            login = [f"--user=root:{password}"] if password else []
            process = start(stack, near, "--dial-timeout=1s", "--command-timeout=1s", *login, *words)
            output, errors = process.communicate(timeout=PATIENCE_SECONDS)
            assert process.returncode and not output
            return errors.count(cause) == 1 and errors.splitlines()[-1].startswith(b"Error: ")

        for words in ("get", "key"), ("put", "key", "value"), ("ls",), ("usage",):
            wait_until(partial(names_cause, *words))


def test_the_question_for_the_cause_adds_only_a_part_of_the_timeout(monkeypatch):
    monkeypatch.setattr(caller, "ANSWER_SECONDS", 10 * PATIENCE_SECONDS)
    with EtcdCluster(1) as cluster, RpcClient([cluster.members[0].endpoint], command_timeout=1) as client:
        client.on_no_leader = pytest.fail
        client.kv.put(b"key", b"value", timeout=PATIENCE_SECONDS)
        cluster.members[0].pause()
        began_at = time.monotonic()

        with pytest.raises(EtcdError, match="deadline exceeded"):
            client.kv.put(b"key", b"value")

        assert time.monotonic() - began_at < PATIENCE_SECONDS


def wait_line(pipe, text):
    assert any(text in line for line in pipe), f"the command ended without {text}"


def test_commands_say_why_they_cannot_reconnect_and_go_on(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster, ExitStack() as stack:
        (member,) = cluster.members
        cluster.ctl("put", "key/1", "before")
        port = stack.enter_context(socket.socket())
        port.bind(("127.0.0.1", 0))
        nowhere = f"127.0.0.1:{port.getsockname()[1]}"
        blocked = start(stack, member, "make-mirror", nowhere)
        mirror = start(stack, member, "make-mirror", "--prefix=none/", member.endpoint)
        listener = start(stack, member, "elect", "--listen", "key")
        watch, interactive = start_watch(stack, member, "key/1", "--rev=1"), start_watch(stack, member, "-i")
        interactive.stdin.write(b"watch key/1 --rev=1\n")
        for each in listener, watch, interactive:
            wait_line(each.stdout, b"before")
        wait_line(blocked.stderr, f"writing to the destination is interrupted (connection refused: {nowhere})".encode())
        activities = {mirror: "reading the source", listener: "elect", watch: "watch", interactive: "watch"}

        member.kill()
        for each, activity in activities.items():
            wait_line(each.stderr, f"{activity} is interrupted (connection refused: {member.endpoint})".encode())
        member.start()

        for each, activity in activities.items():
            wait_line(each.stderr, f"{activity} has resumed".encode())


def test_a_keep_alive_ends_after_its_ttl_and_outlasts_a_shorter_outage(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster, ExitStack() as stack:
        (member,) = cluster.members
        words = "lease", "keep-alive", f"--command-timeout={PATIENCE_SECONDS}s"
        long = cluster.ctl("lease", "grant", "600").split()[1]
        lasting = stack.enter_context(Follower(tmp_path / "out", f"--endpoints={member.endpoint}", *words, long))
        lasting.wait_lines(1)

        def hold_short_lease():
            """On a busy machine, the lease may expire before the command has started."""
            lease = cluster.ctl("lease", "grant", "4").split()[1]
            holder = start(stack, member, *words, lease)
            return b"keepalived" in holder.stdout.readline() and (lease, holder)

        short, ending = wait_until(hold_short_lease)
        with member.running.paused():
            unanswered = start(stack, member, "lease", "keep-alive", "--command-timeout=1s", long)
            for lease, holder in (short, ending), (long, unanswered):
                output, errors = holder.communicate(timeout=PATIENCE_SECONDS)
                assert holder.returncode == 0 and output.endswith(f"lease {lease} expired or revoked.\n".encode())
                assert b"was not renewed in time" in errors

        assert set(lasting.wait_lines(len(lasting.lines) + 2)) == {f"lease {long} keepalived with TTL(600)"}


@pytest.mark.parametrize("is_hung", [False, True])
def test_snapshot_save_waits_for_its_member_only_as_long_as_it_is_told(tmp_path, is_hung):
    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        if is_hung:
            port.listen()
        flags = [f"--endpoints=127.0.0.1:{port.getsockname()[1]}", "--command-timeout=200ms", "--keepalive-time=0"]
        command = [ours_binary("etcdctl"), *flags, "snapshot", "save", tmp_path / "copy.db"]

        done = subprocess.run(command, env=clean_environment(), capture_output=True, timeout=PATIENCE_SECONDS)

    assert done.returncode == 5 and b"deadline exceeded" in done.stderr
    assert list(tmp_path.iterdir()) == []


def test_the_dashboard_names_why_it_cannot_connect():
    async def ask(endpoint):
        flags = FlagSet(flags_of([ROOT])).parse([f"--endpoints={endpoint}", "--command-timeout=300ms"])
        async with AsyncExitStack() as stack:
            forwarder = Forwarder(Session(flags, {}))
            stack.push_async_callback(forwarder.close)
            with pytest.raises(EtcdError) as caught:
                await overview(forwarder, Fields({}))
        return caught.value.text

    with socket.socket() as port:
        port.bind(("127.0.0.1", 0))
        endpoint = f"127.0.0.1:{port.getsockname()[1]}"
        wait_until(lambda: asyncio.run(ask(endpoint)).startswith(f"connection refused: {endpoint}"))


def test_snapshot_save_says_why_it_waits_and_goes_on(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster, ExitStack() as stack:
        (member,) = cluster.members
        member.stop()
        save = start(stack, member, "snapshot", "save", tmp_path / "copy.db")
        wait_line(save.stderr, f"snapshot save is interrupted (connection refused: {member.endpoint})".encode())
        member.start()
        wait_line(save.stderr, b"snapshot save has resumed")
        assert save.wait(PATIENCE_SECONDS) == 0


@pytest.mark.parametrize(("scheme", "cause"), [("http", b"write https://"), ("https", b"unknown authority")])
def test_commands_name_a_wrong_scheme_and_a_missing_certificate(tmp_path, scheme, cause):
    binaries = [ours_binary("etcd")]
    with start_etcd_cluster(tmp_path, 1, binaries=binaries, tls=True) as cluster, ExitStack() as stack:
        member = SimpleNamespace(endpoint=f"{scheme}://{cluster.members[0].endpoint.rpartition('/')[2]}")
        # One for each kind of client: without a time limit, asynchronous, and with a limit that this call ignores.
        commands = f"snapshot save {tmp_path}/copy.db", "lock name", "lease timetolive 1"
        for process in [start(stack, member, *command.split()) for command in commands]:
            assert any(b" is interrupted (" in line and cause in line for line in process.stderr)
