"""Runs a command line with upstream's program or ours, and levels what may differ between their outputs."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from tests.support.harness import clean_environment
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

OURS: Final = (sys.executable, "-m", "etcdkit.cli.etcdctl.main")
PATIENT: Final = f"--command-timeout={PATIENCE_SECONDS}s"


class Outcome(NamedTuple):
    """What a run left behind."""

    code: int
    out: bytes
    err: bytes


class Line(NamedTuple):
    """A command line, what it reads, and extra environment."""

    text: str
    stdin: bytes = b""
    env: Mapping[str, str] = {}

    def __str__(self) -> str:
        parts = [self.text, *(f"{name}={value}" for name, value in self.env.items())]
        return " ".join(parts) + (f" < {self.stdin!r}" if self.stdin else "")


def real() -> list[str]:
    return [str(reference_binary("etcdctl"))]


# Flags of etcdctl 3.6 and 3.7; test_outputs_of_versions_real.py compares them with those.
NEWER_FLAGS: Final = b"auth-jwt-token|max-(request|recv)-bytes|(min|max)-(create|mod)-rev|stream|range"


def run(command: Sequence[str], line: Line, endpoint: str | None) -> Outcome:
    prefix = [f"--endpoints={endpoint}"] if endpoint else []
    if endpoint and not line.env:  # which may set the same, or API 2
        prefix.append(PATIENT)
    # Arguments in the tables are latin-1 bytes: \xff on the command line is one byte.
    words = [word.encode("latin-1") for word in shlex.split(line.text)]
    done = subprocess.run(
        [*map(os.fsencode, [*command, *prefix]), *words],
        input=line.stdin,
        capture_output=True,
        env=clean_environment(line.env),
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    return Outcome(done.returncode, level(done.stdout), level(done.stderr))


def level(output: bytes) -> bytes:
    """Replace what differs between two runs of one and the same program."""
    output = re.sub(rb'"ts":("[^"]*"|[0-9.]+)', b'"ts":TIME', output)
    output = re.sub(rb"etcd-endpoints://0x[0-9a-f]+", b"etcd-endpoints://POINTER", output)
    output = re.sub(rb"(?<![0-9.])([0-9.]+(ms|\xc2\xb5s)|[0-9]+\.[0-9]+s)\b", b"DURATION", output)
    output = re.sub(rb'"took":"(now|\d+ seconds? ago)"', b'"took":DURATION', output)
    output = re.sub(rb'("environment-variable":"\w+)=[^"]*', rb"\1", output)  # only upstream shows the value
    output = re.sub(rb',"stacktrace":"[^"]*"', b"", output)
    output = re.sub(rb"\b3\.5\.(1|37)\b(?=\n)", b"VERSION", output)
    output = re.sub(rb'("RaftIndex" : \d+\n)"RaftTerm" : \d+\n', rb"\1", output)  # 3.5.1 repeats that of the header
    output = re.sub(rb"(?s)NAME:\n.*?--write-out=\"simple\"[^\n]*\n\n", lambda page: level_help(page[0]), output)
    if b"| ENDPOINT" in output or b"ENDPOINT     | HEALTH" in output:
        # The width of a column follows the width of a duration.
        output = re.sub(rb"-{3,}", b"---", re.sub(rb" +", b" ", output)) if b"TOOK" in output else output
    return output


def level_help(page: bytes) -> bytes:
    """Keep the layout of a help page: headings, names, flags, defaults and the tab stops between them."""
    kept = []
    in_description = False
    newer_flags = NEWER_FLAGS + (b"|consistency" if page.startswith(b"NAME:\n\tmember list ") else b"")
    if page.startswith(b"NAME:\n\tput "):
        newer_flags += b"|ttl"  # our addition
    # The root's list of commands is left out: not all of etcdctl's are ours yet.
    start = (b"DESCRIPTION:", b"COMMANDS:") if page.startswith(b"NAME:\n\tetcdctl -") else (b"DESCRIPTION:",)
    for line in page.split(b"\n"):
        in_description = line in start or (in_description and line != b"OPTIONS:")
        flag = re.match(rb"  (-\w, |    )--[^\t]+\t+", line)
        command = re.match(rb"\t[a-z][a-z -]*\t+", line) or re.match(rb"\t.*? - ", line)
        is_newer = re.match(rb"      --(%b)[=[]" % newer_flags, line)
        if not in_description and not is_newer:
            kept.append((flag or command or [line])[0])
    return b"\n".join(kept)


def lines(text: str) -> list[Line]:
    return [Line(line.strip()) for line in text.strip().splitlines()]


def check_equal_in_vain(
    line: Line, endpoint: str, limits: Sequence[str], blur: Callable[[Outcome], Outcome] = lambda outcome: outcome
) -> None:
    """Compare what is said of a command that waits until its time is over.

    A busy machine may not even get to connect within the first limit: a difference counts if it is there with the last.
    """
    for limit in limits:
        limited = Line(f"{line.text} --command-timeout={limit}")
        expected, actual = (blur(run(command, limited, endpoint)) for command in (real(), OURS))
        if expected == actual:
            return
    raise AssertionError(f"{line}\nreal {expected}\nours {actual}")


def level_lease(output: bytes, lease: bytes) -> bytes:
    if lease != b"?":
        output = output.replace(b"%d" % int(lease, 16), b"LEASE")
    output = re.sub(rb"lease [0-9a-f]{16}", b"lease LEASE", output)
    output = re.sub(rb"remaining\(\d+s\)", b"remaining(TIME)", output)
    output = re.sub(rb'("ttl":|"TTL" : )\d{3}\b', rb"\g<1>TIME", output)  # of a thousand seconds
    output = re.sub(rb'("dbSize(InUse)?":|"DBSize" : )\d+', rb"\g<1>SIZE", output)
    output = re.sub(rb"(?<=, )\d+ kB(?=, true)", b"SIZE", output)
    # Lease ids are part of what is hashed.
    output = re.sub(rb'"hash":\d+', b'"hash":HASH', output)
    return re.sub(rb'"ID"( : |:)\d+', rb'"ID"\1LEASE', output)
