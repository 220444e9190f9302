"""The README and the tutorial, typed literally, and dialogues that follow the steps of other pages."""

import re
import sys
from pathlib import Path

import pytest

from tests.e2e.manual.isolation import ALONE
from tests.support.harness import clean_environment, start_etcd
from tests.support.manual.console import read_dialogue, type_commands
from tests.support.manual.page_blocks import read_blocks
from tests.support.manual.readme import check_examples, demo_terminal
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

TUTORIAL = "docs/start/tutorial.md"
DEFAULT_ENDPOINT = "127.0.0.1:2379"
ENDS_WITH_A_DURATION = re.compile(r"took = .*$", re.MULTILINE)


FIRST_REQUESTS = r"""$ etcdctl put greeting "hello"
OK
$ etcdctl get greeting
greeting
hello
$ etcdctl put greeting "hello again"
OK
$ etcdctl get greeting --rev=2
greeting
hello
$ LEASE=$(etcdctl lease grant 300 | cut -d' ' -f2)
$ etcdctl put --lease=$LEASE session alive
OK
$ etcdctl get "" --prefix --keys-only
greeting

session

$ etcdctl txn <<< 'mod("greeting") > "0"

put greeting "changed by a transaction"

get greeting
'
SUCCESS

OK
$ etcdctl endpoint health
127.0.0.1:2379 is healthy: successfully committed proposal: took = 1.46ms
$ etcdctl snapshot save backup.db 2>/dev/null
Snapshot saved at backup.db
$ curl -s http://127.0.0.1:2379/version
{"etcdserver":"3.5.37","etcdcluster":"3.5.0"}
"""


def test_the_examples_of_the_readme_work(tmp_path):
    check_examples(Path(sys.executable).parent, tmp_path / "examples")


@pytest.mark.parametrize("etcdctl", [reference_binary("etcdctl"), ours_binary("etcdctl")], ids=["real", "ours"])
def test_the_tutorial_works_literally(tmp_path, etcdctl):
    blocks = [block for block in read_blocks() if block.page == TUTORIAL]
    dialogue = [turn for block in blocks if block.language == "console" for turn in read_dialogue(block.text)]
    if etcdctl != ours_binary("etcdctl"):  # upstream lacks these two
        dialogue = [turn for turn in dialogue if not {"ls", "--ttl"} & set(turn[0].split())]
    for program in (block.text for block in blocks if block.language == "python"):
        name, _, code = program.removeprefix("# ").partition("\n")
        assert any(f"python {name}" in command for command, _ in dialogue), f"no command runs {name}"
        (tmp_path / name).write_text(code)

    with demo_terminal(Path(sys.executable).parent, tmp_path) as environment:
        prelude = f'etcdctl() {{ "{etcdctl}" "$@"; }}\n'
        answers, errors = type_commands(
            [typed for typed, _ in dialogue], ["bash", "-c"], tmp_path, environment, prelude
        )

    for (command, expected), answer in zip(dialogue, answers, strict=True):
        assert answer == expected, f"{command}\n{errors}"


@pytest.mark.parametrize("etcdctl", [reference_binary("etcdctl"), ours_binary("etcdctl")], ids=["real", "ours"])
@pytest.mark.needs("curl")
def test_the_first_requests_work(tmp_path: Path, etcdctl: Path) -> None:
    dialogue = read_dialogue(FIRST_REQUESTS)
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as server:
        environment = clean_environment({"ETCDCTL_ENDPOINTS": server.endpoint})
        environment["PATH"] = f"{etcdctl.parent}:{environment['PATH']}"
        answers, errors = type_commands(
            [command.replace(DEFAULT_ENDPOINT, server.endpoint) for command, _ in dialogue],
            ["bash", "-c"],
            tmp_path,
            environment,
        )

    for (command, expected), answer in zip(dialogue, answers, strict=True):
        shown = answer.replace(server.endpoint, DEFAULT_ENDPOINT)
        assert _blur(shown) == _blur(expected), f"{command}\n{errors}"


def _blur(output: str) -> str:
    """How long it took is the machine's own; a final newline is not what matters (curl prints none)."""
    return ENDS_WITH_A_DURATION.sub("took = ...", output).rstrip("\n")


# Three members with --auto-join, one of which is killed and comes back.
THREE = r"""$ CLUSTER=m1=http://127.0.0.1:12380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380
$ member() { etcd --auto-join --name m$1 --data-dir m$1.etcd --initial-cluster $CLUSTER \
  --listen-peer-urls http://127.0.0.1:${1}2380 --initial-advertise-peer-urls http://127.0.0.1:${1}2380 \
  --listen-client-urls http://127.0.0.1:${1}2379 --advertise-client-urls http://127.0.0.1:${1}2379 \
  "${@:2}" >> m$1.log 2>&1 & }
$ member 1; member 2; member 3
$ ALL=127.0.0.1:12379,127.0.0.1:22379,127.0.0.1:32379
$ until etcdctl --endpoints $ALL endpoint health >/dev/null 2>&1; do sleep 0.2; done
$ etcdctl --endpoints $ALL member list
628170c800dbcee, started, m3, http://127.0.0.1:32380, http://127.0.0.1:32379, false
9e737febb6b99eee, started, m2, http://127.0.0.1:22380, http://127.0.0.1:22379, false
ddd67b312462fd7b, started, m1, http://127.0.0.1:12380, http://127.0.0.1:12379, false
$ etcdctl --endpoints $ALL put greeting "hello, all three"
OK
$ etcdctl --endpoints 127.0.0.1:32379 get greeting
greeting
hello, all three
$ kill -9 %2; sleep 3
$ etcdctl --endpoints 127.0.0.1:12379,127.0.0.1:32379 put greeting "hello, you two"
OK
$ member 2
$ until etcdctl --endpoints $ALL endpoint health >/dev/null 2>&1; do sleep 0.2; done
$ etcdctl --endpoints 127.0.0.1:22379 get greeting
greeting
hello, you two
"""
# The steps of docs/operate/cluster.md for these members: a lost disk, a new member, and a removal.
MEMBERS = r"""$ kill -9 %3; wait %3 2>/dev/null; rm -rf m3.etcd m3.log
$ member 3
$ until grep -qs "is a voter" m3.log; do sleep 0.2; done
$ grep -o 'auto-join: [a-z ;]*' m3.log | grep -v waiting | uniq
auto-join: no data; asking the members
auto-join: removing the old id
auto-join: adding this member as a learner
auto-join: starting as a learner
auto-join: caught up; asking for the promotion
auto-join: this member is a voter
$ CLUSTER=$CLUSTER,m4=http://127.0.0.1:42380
$ member 4
$ until grep -qs "is a voter" m4.log; do sleep 0.2; done
$ ALL=127.0.0.1:22379,127.0.0.1:32379,127.0.0.1:42379
$ etcdctl --endpoints 127.0.0.1:42379 get greeting --print-value-only
hello, you two
$ until etcdctl --endpoints $ALL member remove ddd67b312462fd7b >/dev/null 2>&1; do sleep 1; done
$ wait %1
$ etcdctl --endpoints $ALL member list | wc -l
3
$ grep -c "server error.*permanently removed" m1.log
1
"""
# The steps of docs/operate/recovery.md for these members, which have --auto-join.
RESTORE = r"""$ etcdctl --endpoints 127.0.0.1:22379 snapshot save backup.db 2>/dev/null
Snapshot saved at backup.db
$ kill -9 $(jobs -p); rm -rf m*.etcd
$ CLUSTER=m1=http://127.0.0.1:12380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380
$ for n in 1 2 3; do etcdutl snapshot restore backup.db --name m$n --data-dir m$n.etcd \
  --initial-cluster $CLUSTER --initial-advertise-peer-urls http://127.0.0.1:${n}2380 2>/dev/null; done
$ member 1; member 2; member 3
$ ALL=127.0.0.1:12379,127.0.0.1:22379,127.0.0.1:32379
$ until etcdctl --endpoints $ALL endpoint health >/dev/null 2>&1; do sleep 0.2; done
$ etcdctl --endpoints $ALL get greeting --print-value-only
hello, you two
"""


@pytest.mark.parametrize("etcdctl", [reference_binary("etcdctl"), ours_binary("etcdctl")], ids=["real", "ours"])
@pytest.mark.needs("namespaces")
def test_members_are_replaced_added_removed_and_restored(tmp_path: Path, etcdctl: Path) -> None:
    dialogue = [turn for block in (THREE, MEMBERS, RESTORE) for turn in read_dialogue(block)]
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / "etcd").symlink_to(ours_binary("etcd"))
    (programs / "etcdutl").symlink_to(ours_binary("etcdutl"))
    (programs / "etcdctl").symlink_to(etcdctl)
    environment = clean_environment()
    environment["PATH"] = f"{programs}:{environment['PATH']}"
    typed = [command for command, _ in dialogue]
    # The fourth member's ports are among those that Linux gives to outgoing connections.
    prelude = "ip link set lo up; echo 42379-42380 > /proc/sys/net/ipv4/ip_local_reserved_ports\n"
    answers, errors = type_commands(typed, ALONE, tmp_path, environment, prelude)
    for (command, expected), answer in zip(dialogue, answers, strict=True):
        assert answer.rstrip("\n") == expected.rstrip("\n"), f"{command}\n{errors}"
