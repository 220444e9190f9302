"""Runs API 2's etcdctl, ours or upstream's, and levels what may differ between their outputs."""

import re
from pathlib import Path
from typing import Final
from urllib.request import urlopen

from tests.support.command_lines.comparing import Line, Outcome, run
from tests.support.harness import EtcdProcess, start_etcd
from tests.support.machine import UNPACKED
from tests.support.patience import PATIENCE_SECONDS, wait_until

API_2: Final = {"ETCDCTL_API": "2"}
# A busy machine may be slow; what must fail of a time-out says so on its own line.
PATIENT: Final = f"--timeout={PATIENCE_SECONDS}s --total-timeout={PATIENCE_SECONDS}s"


def start(tmp_path: Path, *flags: str, ports: tuple[int, int] | None = None) -> EtcdProcess:
    """Start a real etcd 3.4 that has noted the cluster's version, which is an event in the history of API 2."""
    client_port, peer_port = ports or (None, None)
    flags = ("--enable-v2", *flags)
    server = start_etcd(tmp_path, client_port=client_port, peer_port=peer_port, binary=UNPACKED / "etcd", flags=flags)
    wait_until(lambda: b"not_decided" not in urlopen(f"{server.client_url}/version").read(), "the version is known")
    return server


def run_v2(program: str, line: Line, url: str | None = None) -> Outcome:
    text = f"{PATIENT} {f'--endpoints={url} ' if url else ''}{line.text}"
    outcome = run([program], line._replace(text=text, env=API_2), None)
    return Outcome(outcome.code, *map(level, outcome[1:]))


def level(output: bytes) -> bytes:
    output = re.sub(rb"\d{4}-\d\d-\d\dT[0-9:.]+Z", b"TIME", output)
    output = re.sub(rb"(?m)^\d{4}-\d\d-\d\d [0-9:.]+ I \| ", b"TIME ", output)
    output = re.sub(rb'("ttl":|TTL: )[1-9]\d+', rb"\1TTL", output)
    output = re.sub(rb"(?<=with ID )[0-9a-f]+", b"ID", output)
    # In the order of the ids, and that of an added member has the time in it.
    output = re.sub(rb'(?<=ETCD_INITIAL_CLUSTER=")[^"]+', lambda pairs: b",".join(sorted(pairs[0].split(b","))), output)
    output = re.sub(rb"\b3\.4\.23\b", b"VERSION", output)
    # The original asks stty, which complains of what is no terminal.
    output = re.sub(rb"(?m)^stty: .*\n", b"", output)
    return re.sub(rb"(?s)NAME:\n.*", lambda page: level_page(page[0]), output)


def level_page(page: bytes) -> bytes:
    """Keep the layout of a help page, its names and defaults, not its sentences."""
    page = re.sub(rb"(?s)(?<=DESCRIPTION:\n).*(?=\nOPTIONS:)", b"", page)
    return re.sub(rb"(?m)^(   .*?( - |  +)).*?( \(default: .*\))?$", rb"\1\3", page)
