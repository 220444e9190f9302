"""HAProxy and nginx in front of a cluster of three, with the configurations in contrib."""

import os
import re
import shutil
import socket
import subprocess
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from etcdkit.throwaway.ports import free_port
from tests.support.machine import UNPACKED, need
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

KINDS = ("haproxy", "nginx")
# The changes that the files list for a cluster without TLS.
WITHOUT_TLS = {
    "haproxy": {r"ssl (crt|ca-file) \S+ alpn h2": "proto h2", "check-alpn http/1.1": "check-proto h1"},
    "nginx": {r".*ssl_.*\n": "", " ssl ": " ", "grpcs:": "grpc:"},
}
NGINX_TEMP_PATHS = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


def find_balancer(kind):
    found = shutil.which(kind) or shutil.which(kind, path=UNPACKED.with_name("sbin"))
    return Path(found) if found else None


def configure(kind, target, directory):
    """Return contrib's configuration with this cluster's addresses and files, and the addresses for clients."""
    (file,) = (REPOSITORY / "contrib" / kind).iterdir()
    text = file.read_text()
    fronts = {shown: f"127.0.0.1:{free_port()}" for shown in re.findall(r"10\.0\.0\.10:\d+", text)}
    changes = fronts | {f"10.0.0.{n}:2379": each.rpartition("/")[2] for n, each in enumerate(target.endpoints, 1)}
    if target.ca:
        ca, pem = Path(target.ca), directory / "proxy.pem"
        pem.write_text(ca.with_name("server.crt").read_text() + ca.with_name("server.key").read_text())
        changes |= {"/etc/etcd/proxy.pem": str(pem), "/etc/etcd/ca.pem": str(ca), "etcd.example.com": "localhost"}
    else:
        changes |= WITHOUT_TLS[kind]
    for pattern, replacement in changes.items():
        text = re.sub(pattern, replacement, text)
    assert "10.0.0." not in text and "/etc/etcd" not in text
    return text, list(fronts.values())


@contextmanager
def running_balancer(kind, target, directory):
    """Yield `target` with the load balancer's endpoints."""
    program, path = need(kind, lambda: find_balancer(kind)), directory / f"{kind}.conf"
    text, fronts = configure(kind, target, directory)
    if kind == "nginx":
        temp_paths = "".join(f"{name}_temp_path {name};" for name in NGINX_TEMP_PATHS)
        text = f"""daemon off; master_process off; pid nginx.pid; events {{ worker_connections 4096; }}
            http {{ access_log off; {temp_paths}\n{text} }}"""
        command = [program, "-e", "stderr", "-p", directory, "-c", path]
    else:
        command = [program, "-db", "-n", "400", "-f", path]
    path.write_text(text)
    libraries = ":".join(map(str, UNPACKED.parent.glob("lib/*-linux-*")))
    process = subprocess.Popen(command, env={**os.environ, "LD_LIBRARY_PATH": libraries})
    try:
        address = "127.0.0.1", int(fronts[-1].rpartition(":")[2])
        wait_until(lambda: socket.create_connection(address), kind, ignoring=OSError, needs=process).close()
        yield replace(target, endpoints=fronts)
    finally:
        process.kill()
        process.wait(PATIENCE_SECONDS)
