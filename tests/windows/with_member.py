"""Runs the checks of this folder against a member with TLS and a password.

    python tests/windows/with_member.py ETCD PYTHON...

PYTHON is the command that starts a Windows Python with etcdkit and pytest. This script runs on Windows, and on Linux
beside wine, so it cannot use the harness of the other tests.
"""

import os
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from etcdkit import Client
from etcdkit.throwaway.access import enable_authentication
from etcdkit.throwaway.certificates import Certificates


def run_checks(etcd, python, folder):
    certificates = Certificates(folder)
    with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
        url, peer_url = f"https://127.0.0.1:{first.getsockname()[1]}", f"http://127.0.0.1:{second.getsockname()[1]}"
    flags = [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", f"--listen-peer-urls={peer_url}"]
    flags += [f"--data-dir={folder / 'data'}", "--log-level=error", "--bcrypt-cost=4", *certificates.flags]
    variables = {"ETCDCTL_ENDPOINTS": url, "ETCDCTL_CACERT": str(certificates.ca), "ETCDCTL_USER": "root:secret"}
    with subprocess.Popen([etcd, *flags]) as member:
        try:
            with Client(url, ca=certificates.ca, timeout=120) as client:
                client.count()
                enable_authentication(client.rpc, "secret")
            command = [*python, "-m", "pytest", "--noconftest", "-p", "no:cacheprovider", "tests/windows/checks.py"]
            return subprocess.run(command, env=os.environ | variables, check=False).returncode
        finally:
            member.kill()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        sys.exit(run_checks(sys.argv[1], sys.argv[2:], Path(name)))
