"""The commands of docs/deploy/two-sites.md, typed on five machines, with TLS, a password and a writer."""

import json
import shlex

import pytest

from benchmarks.memory_limit import memory_limit
from tests.e2e.doctor.reports import only
from tests.e2e.manual.machines import ADDRESSES, MEMBERS, START, follow, open_machines, prepare_host, read_steps
from tests.support.faults.slow_disk import slow_disk
from tests.support.hosts.installation import PATIENT
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = [pytest.mark.slow(order=2), pytest.mark.needs("namespaces", "ip", "curl", "openssl")]

# For what the page does not show: upstream's starts much faster.
CTL = "./upstream-etcdctl"
BUMP = 1_000_000_000
METRICS = "curl -fs --cacert ca.crt https://$IP:2379/metrics"
*STANDBY_SETTINGS, ADD_STANDBY, START_STANDBY = read_steps("two-sites", "## A standby")
[READ_LAG] = read_steps("two-sites", "### The lag")
SWITCH = read_steps("two-sites", "### Switching to the standby")
STOP_OLD_SITE, *REJOIN = read_steps("two-sites", "### Going back")
[AVOID_LEADERSHIP] = read_steps("two-sites", "## Two machines and a small third")
# Prints each acknowledged key with its revision.
WRITER = """
import itertools, time
from etcdkit import Client, EtcdError
with Client() as client:
    for number in itertools.count():
        try:
            print(f"key{number}", client.put(f"key{number}", "value"), flush=True)
        except EtcdError:
            pass
        time.sleep(0.2)
"""


def at(*names):
    """Return the words before a command that is to use these members as root, without the context."""
    endpoints = ",".join(f"https://{ADDRESSES[name]}:2379" for name in names)
    login = "ETCDCTL_CACERT=ca.crt ETCDCTL_USER=root:$(cat root-password)"
    patience = " ".join(f"{name}={value}" for name, value in PATIENT.items())
    return f"env -u ETCDCTL_CONTEXT {patience} {login} ETCDCTL_ENDPOINTS={endpoints}"


def start_cluster(machines):
    for machine in machines.values():
        (machine.folder / CTL).symlink_to(reference_binary("etcdctl"))
    follow(machines, START)


def start_writer(client, *names):
    client.type(f"{at(*names)} python -c {shlex.quote(WRITER)} >> acknowledged 2>> writer.log & WRITER=$!")


def acknowledged(client):
    return {key: int(revision) for key, revision in map(str.split, client.read("acknowledged").splitlines())}


def wait_for_writes(client, count):
    wanted = len(acknowledged(client)) + count
    wait_until(lambda: len(acknowledged(client)) >= wanted, lambda: f"writes\n{client.read('writer.log')}")


def find_missing(client, keys, *names):
    stored = client.retry(f"{at(*names)} {CTL} get key --prefix --keys-only").split()
    return [key for key in keys if key not in stored]


def wait_for_roles(client, voters, learners, *names):
    def roles():
        rows = [line.split(", ") for line in client.retry(f"{at(*names)} {CTL} member list").splitlines()]
        return {row[2]: row[-1] == "true" for row in rows if len(row) == 6}

    wanted = dict.fromkeys(voters, False) | dict.fromkeys(learners, True)
    wait_until(lambda: roles() == wanted, lambda: client.read("output"), pause_seconds=1)


def read_lag(machines):
    """With short timeouts, because doctor waits that long for a standby that is cut off."""
    command = READ_LAG.text.strip().replace("doctor", "doctor --command-timeout=5s --dial-timeout=5s")
    return machines["your machine"].retry(f"{command} | grep '[0-9]'").split()[-1]


def wait_for_standby(machines):
    wait_until(lambda: read_lag(machines) == "0", "no lag", pause_seconds=0.5)
    wait_for_roles(machines["your machine"], MEMBERS, ["standby"], *MEMBERS)


def add_standby(machines):
    follow(machines, *STANDBY_SETTINGS)
    for name in MEMBERS:
        machines[name].type("systemctl restart etcd")
    # It is refused until the voters have been connected for five seconds.
    machines["your machine"].retry(f"etcdctl member list | grep 10.0.1.1:2380 || {ADD_STANDBY.text}")
    follow(machines, START_STANDBY)
    wait_for_standby(machines)


def cut_off_standby(machines, verb="add"):
    for name in MEMBERS:
        machines[name].type(f"ip route {verb} blackhole {ADDRESSES['b1']}")


def replace_a_voter(machines):
    """The standby is down, and must still apply the second learner afterwards."""
    cut_off_standby(machines)
    machines["m3"].kill_member()
    machines["m3"].type("rm -r /var/lib/etcd; systemctl start etcd")
    wait_until(
        lambda: "this member is a voter" in machines["m3"].read("etcd.log"), lambda: machines["m3"].read("etcd.log")
    )
    cut_off_standby(machines, "del")
    wait_for_standby(machines)


def lose_first_site(machines):
    """Return the keys that were acknowledged before the last reading of the lag, and that lag."""
    client = machines["your machine"]
    machines["b1"].retry(f"{METRICS} | grep '^etcd_mvcc_put_total [1-9]'")
    cut_off_standby(machines)
    wait_for_writes(client, 6)
    before = acknowledged(client)
    lag = int(read_lag(machines))
    for name in MEMBERS:
        machines[name].kill_member()
    return before, lag


def check_watches(client, seen_revision):
    """Ours has run since before the switch. Upstream's resumes, and knows nothing but its revision."""
    assert wait_until(lambda: client.read("watch.status"), lambda: client.read("watch.log")) != "0\n"
    assert "compacted" in client.read("watch.log")
    _, output = client.attempt(f"{at('b1')} {CTL} watch key --prefix --rev {seen_revision + 1}")
    assert "required revision has been compacted" in output


def check_return_of_old_site(machines):
    """It accepts writes, but reaches neither the new cluster nor its clients."""
    cut_off_standby(machines, "del")  # not before the switch: the kernels still have entries to send
    follow(machines, (MEMBERS[:2], "systemctl start etcd"))
    machines["m1"].retry(f"{at('m1')} {CTL} put key-of-old-site value")
    wait_until(lambda: "cluster ID mismatch" in machines["b1"].read("etcd.log"), "a call of the old site")
    wait_for_writes(machines["your machine"], 3)
    assert find_missing(machines["your machine"], ["key-of-old-site"], "b1") == ["key-of-old-site"]


def go_back(machines):
    client = machines["your machine"]
    follow(machines, STOP_OLD_SITE)
    client.type("ip route del unreachable 10.0.0.0/24")
    follow(machines, *REJOIN)
    wait_for_roles(client, [*MEMBERS, "b1"], [], "b1")
    machines["b1"].type("systemctl stop etcd; mv /var/lib/etcd/default.etcd /var/lib/etcd/old")
    listed = f"{at(*MEMBERS)} {CTL} member list"
    member_id = client.retry(f"{listed} | grep ', b1, '").partition(",")[0]
    client.retry(f"{at(*MEMBERS)} {CTL} member remove {member_id} || {listed} | grep -c . | grep -x 3")
    machines["b1"].type("echo ETCD_NAME=standby >> /etc/etcd/etcd.conf")
    add_standby(machines)


def test_a_standby_takes_over_and_hands_back(tmp_path):
    with open_machines(tmp_path, {}) as machines:
        client = machines["your machine"]
        start_cluster(machines)
        client.type("certify b1 IP:10.0.1.1")
        prepare_host(machines, "b1", "standby")
        add_standby(machines)
        report = json.loads(
            client.retry(
                f"etcdctl doctor -w json --dial-timeout=5s {only('quorum', 'members', 'learners', 'standby', 'lag')}"
            )
        )
        assert report["findings"] == []
        replace_a_voter(machines)

        start_writer(client, *MEMBERS, "b1")
        client.type(f"({at('m1', 'b1')} etcdctl watch key --prefix; echo $? > watch.status) > watch.log 2>&1 &")
        wait_until(lambda: "PUT" in client.read("watch.log"), lambda: client.read("watch.log"))
        before, lag = lose_first_site(machines)
        assert "UNCERTAIN: later writes" in follow(machines, *SWITCH)
        wait_until(lambda: max(acknowledged(client).values()) > BUMP, lambda: client.read("writer.log"))

        missing = find_missing(client, before, "b1")
        assert 0 < len(missing) <= lag
        assert missing == list(before)[-len(missing) :] and len(missing) < len(before)
        check_watches(client, max(before.values()))
        check_return_of_old_site(machines)

        go_back(machines)
        wait_for_writes(client, 3)
        client.type("kill $WRITER")
        wait_for_standby(machines)
        revisions = acknowledged(client)
        assert list(revisions.values()) == sorted(revisions.values())  # the old site has answered no later write
        assert find_missing(client, [key for key in revisions if revisions[key] > BUMP], *MEMBERS) == []
        assert "user name is empty" in client.attempt(f"{at(*MEMBERS)} ETCDCTL_USER= {CTL} get key")[1]


def leads(machine):
    return machine.attempt(f"{METRICS} | grep -x 'etcd_server_is_leader 1'")[0] == 0


@pytest.mark.needs("cc")
def test_a_small_third_completes_the_quorum_and_does_not_lead(tmp_path):
    disk = [f"{name}={value}" for name, value in slow_disk(tmp_path, 30).items()]
    with (
        memory_limit(256 * 2**20) as limit,
        open_machines(tmp_path, {"m3": [*limit.launcher, "env", *disk]}) as machines,
    ):
        client, large = machines["your machine"], MEMBERS[:2]
        follow(machines, AVOID_LEADERSHIP)
        start_cluster(machines)
        start_writer(client, *large)
        wait_for_writes(client, 3)

        # With `behind` stopped, only the third has the newest writes when the other large machine is lost.
        behind, lost = large
        machines[behind].kill_member()
        wait_for_writes(client, 3)
        machines[lost].kill_member()
        machines[behind].type("systemctl start etcd")
        wait_for_writes(client, 3)

        wait_until(lambda: leads(machines[behind]), "the third to hand over", pause_seconds=0.5)
        assert find_missing(client, acknowledged(client), behind) == []
        assert limit.kills == 0
