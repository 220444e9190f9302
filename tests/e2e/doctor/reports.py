"""Runs `etcdctl doctor` on a cluster, and reads its report."""

import json
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from etcdkit.admin.doctor.checks import CHECKS
from etcdkit.throwaway.ports import free_port
from etcdkit.throwaway.target import Target
from tests.support.etcdctl import ctl
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

# On a busy machine these findings may be right, and they do not go away.
SPEED = "--skip=syncs,leader-changes"
PATIENT = f"--command-timeout={PATIENCE_SECONDS}s"


def ctl_at(served, *arguments):
    target = served if isinstance(served, Target) else served.target
    flags = [f"--user={target.user}:{target.password}"] if target.user else []
    flags += [f"--cacert={target.ca}"] if target.ca else []
    return ctl(",".join(target.endpoints), *flags, *arguments, environment=os.environ)


def report(served, checks, *flags, until=lambda found: True):
    """Wait until exactly these checks have findings; return the report, with its findings by check."""
    found = {}

    def run_doctor():
        nonlocal found
        done = ctl_at(served, "doctor", "-w", "json", *flags)
        assert done.stdout, done.stderr
        found = json.loads(done.stdout)
        return {finding["check"] for finding in found["findings"]} == set(checks) and until(found) and done

    done = wait_until(run_doctor, lambda: found)
    severities = {finding["severity"] for finding in found["findings"]}
    assert done.returncode == (2 if "critical" in severities else 1 if severities else 0)
    return found | {finding["check"]: finding for finding in found["findings"]}


def is_complete(found):
    return not found["not_checked"]


def only(*checks):
    return "--skip=" + ",".join(name for name in CHECKS if name not in checks)


def mend(served, finding, *, check=True):
    """Paste the command of a finding into a shell that knows only the password. Return what it prints, or None."""
    variables = {"PATH": f"{os.path.dirname(ours_binary('etcdctl'))}:{os.defpath}"}
    variables |= {"ETCDCTL_PASSWORD": served.target.password} if served.target.password else {}
    command = re.sub(r"etcdctl (?![^;&#]*--command-timeout)", f"etcdctl {PATIENT} ", finding["command"])
    done = subprocess.run(command, shell=True, env=variables, capture_output=True, text=True, check=False)
    assert not (check and done.returncode), done.stderr
    return None if done.returncode else done.stdout


def put_many(target, count):
    def put(times):
        with target.rpc_client(command_timeout=PATIENCE_SECONDS) as client:
            for _ in range(times):
                client.kv.put(b"counter", b"x")

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(put, [count // 10] * 10))


@contextmanager
def grpc_proxy(cluster, folder, *flags):
    address = f"127.0.0.1:{free_port()}"
    command = [ours_binary("etcd"), "grpc-proxy", "start", f"--endpoints={','.join(cluster.endpoints)}"]
    with subprocess.Popen([*command, f"--listen-addr={address}", *flags], cwd=folder) as process:
        try:
            target = Target([address])
            wait_until(lambda: not ctl_at(target, "get", "key").returncode, "the proxy", needs=process)
            yield target
        finally:
            process.kill()
