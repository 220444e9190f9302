"""The real etcdctl 3.4.23 judges ours with ETCDCTL_API=2: the same command lines, the same bytes and exit codes.

KEYS, AUTH and MEMBERS are played by each on a real etcd 3.4.23 of its own, with the same name, URLs and token, so that
even indexes agree. What may differ is levelled: times, ids of members that are added, the order of what nobody sorts,
and the wording of help pages (their layout, names and defaults are compared).
"""

import shlex
import signal
import subprocess
import threading
from pathlib import Path
from typing import Final

import pytest

from tests.compat.v2.etcdctl2 import API_2, level, run_v2, start
from tests.support.command_lines.comparing import Line, lines
from tests.support.harness import clean_environment, free_port
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)


PAGES: Final = lines("""
    --help
    --version
    help set
    help help
    member
    user --help
    role help grant
    auth bogus
    bogus
    get --help
    get a --sort=x
    set a --ttl 1.5 b
    --bogus get a
    -o json --output json get a
""")

KEYS: Final = [
    *lines("""
    set foo bar
    set foo '<&>\xc3\xa9'
    get foo
    get -q --sort //x/../foo
    -o json get foo
    -o extended get foo
    -o table get foo
    get nope
    get
    set foo
    set foo -5
    set -- foo -5
    set foo --ttl 10000 v
    -o json set foo w
    -o extended set foo x
    set foo y --swap-with-value x
    set foo z --swap-with-value x
    set foo z --swap-with-index 1
    mk foo v
    mk 'a b/c' v
    -o json mk --ttl 10000 new v
    mk --in-order queue 1
    -o json mk --in-order queue 2
    mkdir d
    mkdir d
    -o json mkdir --ttl 10000 d2
    setdir d --ttl 10000
    setdir foo
    update foo x
    update nope x
    -o extended update foo x --ttl 10000
    updatedir d --ttl 10000
    updatedir nope
    get d
    ls --sort
    ls --sort -r -p
    ls foo
    ls nope
    -o json ls --sort -r
    rm foo --with-value y
    rm foo --with-index 1
    rm foo
    rm d
    rm d --dir
    -o json rm d2 -r
    -o extended rm new
    rmdir queue
    rmdir nope
    rm /
    watch foo --after-index 3
    -o json watch --after-index 3 -r /
    -o extended watch foo --after-index 3
    watch
    exec-watch foo
    cluster-health
    --debug set foo "a 'b'"
    --debug --no-sync ls --sort
    --endpoints http://127.0.0.1:1 get foo
    --endpoints http://127.0.0.1:1 --no-sync mk foo x
    --endpoints http://127.0.0.1:1 cluster-health
    --endpoints 127.0.0.1:1 get foo
    --cert-file x get foo
    """),
    Line("set piped", stdin=b"from standard input\n"),
    Line("get piped"),
]

# Without an end: how many lines to read before Ctrl-C.
WATCHES: Final = [
    (Line("watch -f -r --after-index=3 /"), 12),
    (Line("exec-watch --after-index 3 -r piped -- sh -c 'env | grep ETCD_WATCH | sort; echo $0 $1' a -b"), 5),
]

AUTH: Final = [
    *lines("""
    user add root:pw
    user add root:pw
    user list
    user get nope
    user grant root
    """),
    Line("user add bob", stdin=b"secret\n"),
    Line("user passwd bob", stdin=b"new\n"),
    *lines("""
    role add r
    role add r
    role list
    role grant r --path x --read
    role grant r --path /x
    role grant r --path /x/* --read
    role grant r --path /x/* --read
    role grant r --path /y --readwrite
    role revoke r --path /y --write
    role get r
    role get nope
    user grant bob --roles r --roles root
    user revoke bob --roles root
    user get bob
    auth enable
    auth enable
    -u root:pw role remove guest
    set foo 1
    -u bob:new set /x/y 1
    -u bob:wrong get /x/y
    -u bob:new get /x/y
    user list
    -u root:pw set /x/y 1
    -u root:pw role remove r
    -u root:pw user remove bob
    -u root:pw auth disable
    auth disable
    """),
]

MEMBERS: Final = lines("""
    member list
    member list x
    member add x
    member add x http://127.0.0.1:1/path
    member remove default
    member remove 1234
    member update 1234 http://127.0.0.1:5
    member add x http://127.0.0.1:1
""")


@pytest.mark.parametrize("line", PAGES, ids=str)
def test_words_and_flags_are_understood_alike(line: Line, programs: dict[str, str]) -> None:
    assert run_v2(programs["theirs"], line) == run_v2(programs["ours"], line)


def play(program: str, folder: Path, ports: tuple[int, int]) -> list[tuple[str, object]]:
    """Return every line with what came of it on a new server."""
    folder.mkdir()
    with start(folder, ports=ports) as server:
        url = server.client_url
        seen: list[tuple[str, object]] = [(str(line), run_v2(program, line, url)) for line in KEYS]
        seen += [(str(line), watch(program, line, url, count)) for line, count in WATCHES]
        return seen + [(str(line), run_v2(program, line, url)) for line in AUTH + MEMBERS]


def watch(program: str, line: Line, url: str, count: int) -> tuple[list[bytes], int]:
    """Return the first `count` lines, and the exit code after an interrupt."""
    command = [program, f"--endpoints={url}", *shlex.split(line.text)]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, env=clean_environment(API_2))
    assert process.stdout is not None
    too_late = threading.Timer(PATIENCE_SECONDS, process.kill)
    too_late.start()
    try:
        came = [level(process.stdout.readline()) for _ in range(count)]
        process.send_signal(signal.SIGINT)
        return came, process.wait()
    finally:
        too_late.cancel()
        process.kill()
        process.communicate()


def test_commands_have_the_same_effects_and_answers(programs: dict[str, str], tmp_path: Path) -> None:
    ports = free_port(), free_port()
    theirs, ours = (play(program, tmp_path / whose, ports) for whose, program in programs.items())
    for expected, actual in zip(theirs, ours, strict=True):
        assert expected == actual, f"\nreal {expected}\nours {actual}"
