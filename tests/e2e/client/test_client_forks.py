"""A client that is shared with forked processes, with threads and under gevent."""

import subprocess
import sys
from pathlib import Path

import pytest

from etcdkit.testing import factories

pytestmark = pytest.mark.slow(order=5)

tls_server = factories.etcd_server(tls=True, scope="module")
tls_env = factories.etcd_env("tls_server")


@pytest.mark.parametrize(
    ("program", "runtime", "environment"),
    [
        ("the_parent_gets_all_changes", "gevent", "etcd_env"),
        ("the_parent_gets_all_changes", "gevent", "tls_env"),
        ("what_a_dead_parent_held_expires", "gevent", "etcd_env"),
        ("a_waiter_gets_the_lock_only_in_the_parent", "gevent", "etcd_env"),
        ("a_child_leaves_the_connections_alone", "threads", "etcd_env"),
        ("a_daemon_keeps_its_files", "threads", "etcd_env"),
        ("a_daemon_keeps_its_files", "threads", "tls_env"),
        ("all_first_readers_wait", "threads", "etcd_env"),
        ("all_first_readers_wait", "gevent", "tls_env"),
        ("only_a_read_resumes_a_mirror", "threads", "etcd_env"),
        ("only_a_read_resumes_a_mirror", "gevent", "etcd_env"),
        ("gevent_patches_after_the_fork", "threads", "etcd_env"),
        ("gevent_patches_after_the_fork", "threads", "tls_env"),
        ("eventlet_patches_after_the_fork", "threads", "tls_env"),
        ("a_fork_waits_for_a_step_of_a_handshake", "threads", "tls_env"),
    ],
)
def test_program(program, runtime, environment, request):
    request.getfixturevalue(environment)
    command = [sys.executable, "-Wignore", "-m", "tests.e2e.client.forking_programs", program, runtime]
    result = subprocess.run(command, cwd=Path(__file__).parents[3], capture_output=True, text=True)
    assert (result.returncode, result.stderr) == (0, ""), result.stderr
