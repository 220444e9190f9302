"""Types the commands and programs of all pages that no other test runs, and compares what they print.

10.0.0.1, 10.0.0.2 and 10.0.0.3 are a cluster of ours, and its first member is at 127.0.0.1, too. On a page, `...` at
the end of a line stands for anything. Numbers are not compared.
"""

import subprocess
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.e2e.manual.isolation import ALONE
from tests.support.harness import clean_environment
from tests.support.manual.console import type_commands
from tests.support.manual.page_blocks import blocks_without_test
from tests.support.manual.transcripts import is_like, read_commands
from tests.support.ours import ours_binary
from tests.support.reference import REPOSITORY

pytestmark = [pytest.mark.slow(order=4), pytest.mark.needs("namespaces", "curl")]

CLUSTER: Final = """
ip link set lo up; ip address add 10.1.0.1/32 dev lo
for n in 1 2 3; do
  ip address add 10.0.0.$n/32 dev lo
  PEER=http://10.0.0.$n:2380 CLIENT=http://10.0.0.$n:2379
  etcd --name infra$n --log-level error --listen-peer-urls $PEER --initial-advertise-peer-urls $PEER \
    --listen-client-urls $CLIENT,http://127.0.0.$n:2379 --advertise-client-urls $CLIENT --strict-reconfig-check=false \
    --initial-cluster infra1=http://10.0.0.1:2380,infra2=http://10.0.0.2:2380,infra3=http://10.0.0.3:2380 >&2 &
done
until etcdctl --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 endpoint health >&2; do sleep 0.1; done
echo ready
read  # until the test is done
"""
# Each page has a folder /var/lib and a resolv.conf of its own.
PAGE: Final = """
exec 2>&1
trap 'echo "failed: $BASH_COMMAND"' ERR
mount --bind . /var/lib
echo nameserver 127.0.0.1 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf
stop() { { kill $(jobs -p); wait; } 2>/dev/null; true; }
OTHER=http://10.1.0.1:2379
# A time can be restored only if an archive was made after it.
archive_last() { etcdctl put last value; etcdctl snapshot save --incremental /var/lib/etcd-archive; } >/dev/null
other_member() {
  etcd --data-dir /var/lib/etcd --log-level error --listen-client-urls $OTHER --advertise-client-urls $OTHER &
  until etcdctl --endpoints $OTHER put key "$(printf %4000s)"; do sleep 0.1; done
}
"""
# What the commands of a page find.
BEFORE: Final = {
    "docs/operate/backup.md": r"""
mkdir -m 755 etcd-backup; touch etcd-backup/etcd-20250101T0000{10..37}.123Z-1.db
etcdctl snapshot save --keep=28 etcd-backup
KEY=/registry/configmaps/default/settings
printf 'k8s\0\n\017\n\02v1\022\011ConfigMap\022\014\n\n\n\010settings' | etcdctl put $KEY
""",
    "docs/reference/cli.md": """
tail -f /dev/null | python -m tests.support.name_server '{
  "_etcd-client._tcp.example.org SRV": ["0 0 2379 infra1.example.org."],
  "infra1.example.org A": ["10.0.0.1"]}' >names & disown
until grep ready names; do sleep 0.1; done
other_member; disown
export XDG_CONFIG_HOME=$PWD; mkdir etcdkit
sed -n '/^```ini/,/^```$/{/```/!p}' $PYTHONPATH/docs/reference/cli.md >etcdkit/contexts.toml
""",
    "docs/develop/v2-api.md": "other_member; stop\n",
    # The member to be removed must not lead: a proposal during an election may be lost.
    "docs/operate/cluster.md": """
etcdctl --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 move-leader 3ebc01aec68d6d70 || true
""",
    "docs/operate/recovery.md": """
PEER=https://10.0.0.1:2380
printf 'ETCD_%s\\n' NAME=m1 INITIAL_CLUSTER=m1=$PEER INITIAL_CLUSTER_TOKEN=prod INITIAL_ADVERTISE_PEER_URLS=$PEER >conf
other_member; etcdctl --endpoints $OTHER put last value; etcdctl --endpoints $OTHER snapshot save backup.db; stop
dd if=/dev/zero of=$(ls etcd/member/wal/*.wal) bs=512 seek=4 count=1 conv=notrunc
mkdir etcd/default.etcd; mv etcd/member etcd/default.etcd
""",
}
# Commands that run until they are ended, and what succeeds as soon as they work. They print into the file `seen`.
UNTIL: Final = {
    "etcd gateway": "etcdctl --endpoints 127.0.0.1:23790 get key",
    "etcd grpc-proxy": "etcdctl --endpoints 127.0.0.1:23790 get key",
    "etcd --proxy": "curl -f 127.0.0.1:23790/v2/keys",
    " watch key": "etcdctl put key value; grep value seen",
    " make-mirror": "etcdctl put /config/name value; etcdctl --endpoints $OTHER get /config/name | grep value",
    " dashboard": "grep secret seen",
    " --every=": "etcdctl put key value; [ $(grep -c saved seen) -gt 1 ]",
}
INSTEAD: Final = {
    "--every=10m": "--every=1s",
    "2026-01-31T12:00Z": "$(date -u +%FT%T.%3NZ; archive_last)",
    "/etc/etcd/etcd.conf": "./conf",
}


Terminal = Callable[[Sequence[str], Path], list[str]]


@pytest.fixture
def terminal(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Terminal]:
    """Types commands beside the cluster, and returns what they print. What they leave running ends then."""
    environment = clean_environment({"PYTHONPATH": str(REPOSITORY)})
    environment["PATH"] = f"{ours_binary('etcd').parent}:{environment['PATH']}"
    folder, pipe = tmp_path_factory.mktemp("cluster"), subprocess.PIPE
    with subprocess.Popen([*ALONE, CLUSTER], cwd=folder, env=environment, stdin=pipe, stdout=pipe) as cluster:
        assert cluster.stdout is not None and cluster.stdout.readline() == b"ready\n"
        beside = ("nsenter", f"--target={cluster.pid}", "--user", "--net", "--preserve-credentials")
        shell = (*beside, "unshare", "--mount", "--pid", "--kill-child", "bash", "-c")
        yield lambda commands, folder: type_commands(commands, shell, folder, environment, PAGE)[0]


@pytest.mark.parametrize("page", blocks_without_test())
def test_a_page_can_be_typed(page: str, terminal: Terminal, tmp_path: Path) -> None:
    turns = [(BEFORE.get(page, ""), "...")]
    for block in blocks_without_test()[page]:
        turns += [*read_commands(block), ("stop\n", "")]
    answers = terminal([as_typed(command) for command, _ in turns], tmp_path)
    for (command, shown), answer in zip(turns, answers, strict=True):
        assert is_like(answer, shown), f"{command}\n{answer}"


def as_typed(command: str) -> str:
    for text, other in INSTEAD.items():
        command = command.replace(text, other)
    for part, works in UNTIL.items():
        if part in command:
            wait = f"until {{ {works}; }} >/dev/null 2>&1; do sleep 0.1; done; cat seen"
            return f"rm -f seen; {{ exec env {command}}} >seen 2>&1 &\n{wait}\n"  # with exec, `stop` reaches it
    return f"({command})\n" if "&&\n" in command else command  # the trap sees only a list's last failure
