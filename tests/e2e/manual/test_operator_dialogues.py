"""What installation guides of etcd 3.0 to 3.5 show, typed on three hosts that were set up as they say.

The programs are ours, and then the real 3.4.23, so that what stands here as the answer is its answer. Ids, indexes,
versions and times are masked. The dialogues themselves: operator_dialogues.py.
"""

import os
import re
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.e2e.operator_dialogues import (
    ADD_A_MEMBER,
    FIVE_SECONDS_LATER,
    KEYS_BY_CURL,
    KEYS_OF_API_2,
    KEYS_OF_API_3,
    LOCK_QUEUE_AND_CHANGES,
    MEMBERS_OF_THE_CLUSTER,
    REMOVE_A_MEMBER,
    RESTORE,
    RESTORED,
    TLS,
)
from tests.support.certificates import HERE, Authority
from tests.support.hosts.hosts import Hosts
from tests.support.hosts.installation import Installation, install
from tests.support.hosts.installed import read_variables
from tests.support.machine import UNPACKED, need
from tests.support.manual.console import read_dialogue
from tests.support.ours import ours_binary

pytestmark = pytest.mark.slow(order=4)

# The last one is for what does not get as far as a cluster.
HOSTS: Final = {
    "etcd01": ["192.168.10.5"],
    "etcd02": ["192.168.10.6", "192.168.2.56"],
    "etcd03": ["192.168.10.7"],
    "spare": ["192.168.10.8"],
}
MEMBERS: Final = ("etcd01", "etcd02", "etcd03")
MASKS: Final[tuple[tuple[str, str | Callable[[re.Match[str]], str]], ...]] = (
    (r"\b[0-9a-f]{15,16}\b", "ID"),
    (r"isLeader=\w+", "isLeader=?"),
    (r'(Index":|\) \[)\d+', r"\1N"),
    (r'"expiration":"[^"]+"', '"expiration":"TIME"'),
    (r"took = \S+", "took = TIME"),
    (r'(?<=INITIAL_CLUSTER=")[^"]+', lambda members: ",".join(sorted(members[0].split(",")))),  # by id
    (r" {2,}", " "),
    (r"-{3,}", "-"),
    (r"\| 3\.\d+\.\d+ \| [\d.]+ [kM]B \| \w+ \| false( \| \d+){3}", "| STATUS"),
    (r'(?<="health":"true"),"reason":""', ""),  # new in 3.5
)


def settings(name: str, **others: str) -> dict[str, str]:
    """Return what guides write into etcd.conf."""
    address = HOSTS[name][0]
    return {
        "ETCD_NAME": name,
        "ETCD_DATA_DIR": "/var/lib/etcd/default.etcd",
        "ETCD_LISTEN_PEER_URLS": f"http://{address}:2380",
        "ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"http://{address}:2380",
        "ETCD_ADVERTISE_CLIENT_URLS": "http://0.0.0.0:2379",
        "ETCD_INITIAL_CLUSTER": ",".join(f"{member}=http://{HOSTS[member][0]}:2380" for member in MEMBERS),
        "ETCD_INITIAL_CLUSTER_TOKEN": "etcd-cluster",
        "ETCD_INITIAL_CLUSTER_STATE": "new",
        **others,
    }


@pytest.fixture(scope="module", params=["ours", "real"])
def installation(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    folder = tmp_path_factory.mktemp("hosts")
    if request.param == "ours":
        programs = install(folder / "bin", ours_binary("etcd"), ours_binary("etcdctl"))
        variables = {}
    else:
        need("etcd34", lambda: UNPACKED / "etcd" if (UNPACKED / "etcd").exists() else None)
        programs = install(folder / "bin", UNPACKED / "etcd", UNPACKED / "etcdctl")
        variables = {"ETCD_ENABLE_V2": "true"}
    hosts = Hosts(HOSTS)
    installed = Installation(hosts, folder, programs, variables)
    try:
        yield installed
    finally:
        installed.close()
        hosts.close()


@pytest.fixture(scope="module")
def cluster(installation: Installation) -> Installation:
    for name in MEMBERS:
        installation.configure(name, **settings(name))
    installation.start(*MEMBERS)
    return installation


def play(installation: Installation, text: str, *, host: str = "etcd01") -> str:
    """Type what stands behind each `$ `, and compare what is shown. Return the last answer."""
    dialogue = read_dialogue(text)
    answers = installation.type(host, [command for command, _ in dialogue])
    for (command, expected), answer in zip(dialogue, answers, strict=True):
        assert masked(installation, answer) == masked(installation, expected), command
    return answers[-1]


def masked(installation: Installation, text: str) -> list[str]:
    for pattern, replacement in MASKS:
        text = re.sub(pattern, replacement, text)
    text = text.rstrip("\n")
    if installation.hosts.are_separate:
        return text.split("\n")
    # Other addresses make other ids, and members are listed in the order of these.
    return sorted(re.split('[\n,"]', re.sub(r"(http://)?\d+\.\d+\.\d+\.\d+", "ADDRESS", text)))


def test_members(cluster: Installation) -> None:
    play(cluster, MEMBERS_OF_THE_CLUSTER)


@pytest.mark.needs("curl")
def test_keys(cluster: Installation) -> None:
    """In one session, for a key expires meanwhile."""
    play(cluster, KEYS_BY_CURL + LOCK_QUEUE_AND_CHANGES + KEYS_OF_API_2 + KEYS_OF_API_3 + FIVE_SECONDS_LATER)


def test_mistakes_of_guides(installation: Installation) -> None:
    """The log of a member that does not start says why."""
    alone = settings("spare", ETCD_INITIAL_CLUSTER="spare=http://192.168.10.8:2380")

    def refusal(*flags: str, **others: str) -> str:
        installation.configure("spare", **{**alone, **others})
        code, log = installation.begin("spare", *flags).wait_until_ended()
        assert code == 1
        return log.replace("\\", "")

    wrong_state = refusal(ETCD_INITIAL_CLUSTER_STATE="exist")
    assert 'invalid value "exist" for ETCD_INITIAL_CLUSTER_STATE: invalid value' in wrong_state
    assert "bind: address already in use" in refusal(ETCD_LISTEN_CLIENT_URLS="http://192.168.10.8:2380")
    # Older units have ExecStart=/usr/bin/etcd --name=${ETCD_NAME} --data-dir=${ETCD_DATA_DIR} ...
    assert "is shadowed by corresponding command-line flag" in refusal("--name=spare", "--data-dir=/var/lib/etcd")


def test_a_member_is_replaced(cluster: Installation) -> None:
    play(cluster, REMOVE_A_MEMBER)
    # Its old data directory does not bring it back.
    for find in (cluster.service, cluster.begin):
        code, log = find("etcd02").wait_until_ended()
        assert code == 0 and "the member has been permanently removed from the cluster" in log
    printed = play(cluster, ADD_A_MEMBER)
    urls = dict.fromkeys(("ETCD_LISTEN_PEER_URLS", "ETCD_INITIAL_ADVERTISE_PEER_URLS"), "http://192.168.2.56:2380")
    new = {"ETCD_DATA_DIR": "/var/lib/etcd/etcd2.etcd", **urls, **read_variables(printed)}
    cluster.configure("etcd02", **settings("etcd02", **new))
    cluster.start("etcd02")
    play(cluster, "$ export ETCDCTL_API=2\n$ on etcd02 etcdctl get /kept\nvalue\n")


# The last test, for it ends the cluster of the others.
def test_tls_and_a_backup(installation: Installation, tmp_path: Path) -> None:
    installation.close()
    authority = Authority(tmp_path, "ca")
    addresses = [installation.hosts.translate(name, HOSTS[name][0]) for name in MEMBERS]
    # Members look at the address that a peer comes from: where hosts share loopback, it is that of `HERE`.
    pair = authority.issue("etcd", hosts=[*addresses, *HERE])
    files = {"ca.pem": authority.cert, "etcd.pem": pair.cert, "etcd-key.pem": pair.key}
    for name in MEMBERS:
        shutil.rmtree(installation.path(name, "/var/lib/etcd"), ignore_errors=True)
        installation.configure(name, **settings(name, **tls_settings(HOSTS[name][0])))
        for file, source in files.items():
            shutil.copy(source, installation.path(name, f"/etc/etcd/{file}"))
    installation.start(*MEMBERS)
    play(installation, TLS)

    installation.stop(*MEMBERS)
    for name in MEMBERS:
        copy = installation.path(name, "/data/etcd.db")
        os.makedirs(os.path.dirname(copy), exist_ok=True)
        shutil.copy(installation.path("etcd01", "/data/backup/etcd.db"), copy)
        play(installation, RESTORE, host=name)
    installation.start(*MEMBERS)
    play(installation, RESTORED)


def tls_settings(address: str) -> dict[str, str]:
    urls = {
        "ETCD_DATA_DIR": "/var/lib/etcd",
        "ETCD_LISTEN_PEER_URLS": f"https://{address}:2380",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"https://{address}:2380",
        "ETCD_LISTEN_CLIENT_URLS": f"https://{address}:2379,http://127.0.0.1:2379",
        "ETCD_ADVERTISE_CLIENT_URLS": f"https://{address}:2379",
        "ETCD_INITIAL_CLUSTER": ",".join(f"{member}=https://{HOSTS[member][0]}:2380" for member in MEMBERS),
    }
    for prefix in ("ETCD_", "ETCD_PEER_"):
        urls[f"{prefix}CERT_FILE"] = "/etc/etcd/etcd.pem"
        urls[f"{prefix}KEY_FILE"] = "/etc/etcd/etcd-key.pem"
        urls[f"{prefix}TRUSTED_CA_FILE"] = "/etc/etcd/ca.pem"
        urls[f"{prefix}CLIENT_CERT_AUTH"] = "true"
    return urls
