"""The commands of docs/deploy/two-sites.md, typed on five machines, with TLS, a password and a writer."""

import json
import shlex

import pytest

from benchmarks.memory_limit import memory_limit
from tests.e2e.doctor.reports import only
from tests.e2e.manual.sites import ADDRESSES, FIRST_SITE, follow, open_machines, read_steps
from tests.support.faults.slow_disk import slow_disk
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = [pytest.mark.slow(order=2), pytest.mark.needs("namespaces", "ip", "curl")]

# For what the page does not show: upstream's starts much faster.
CTL = reference_binary("etcdctl")
BUMP = 1_000_000_000
LAG = "### The lag, and what can be lost"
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
    """Return the words before a command that is to use these members."""
    return "ETCDCTL_ENDPOINTS=" + ",".join(f"https://{ADDRESSES[name]}:2379" for name in names)


def enable_authentication(client):
    anonymous = f"ETCDCTL_USER= {CTL}"
    client.retry(f"{anonymous} get key")
    client.retry(f"{anonymous} user add $ETCDCTL_USER || {anonymous} user get root")
    client.retry(f"{anonymous} user grant-role root root")
    client.retry(f"{anonymous} auth enable || {CTL} auth status | grep true")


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
    [([name], text)] = read_steps(LAG)
    timeouts = "ETCDCTL_COMMAND_TIMEOUT=5s ETCDCTL_DIAL_TIMEOUT=5s"
    return machines[name].retry(f"{timeouts} {text.strip()} | grep '[0-9]'").split()[-1]


def wait_for_standby(machines):
    wait_until(lambda: read_lag(machines) == "0", "no lag", pause_seconds=0.5)
    wait_for_roles(machines["client"], FIRST_SITE, ["standby"], *FIRST_SITE)


def cut_off_standby(machines, verb="add"):
    for name in FIRST_SITE:
        machines[name].type(f"ip route {verb} blackhole {ADDRESSES['b1']}")


def replace_a_voter(machines):
    """The standby is down, and must still apply the second learner afterwards."""
    cut_off_standby(machines)
    machines["a3"].kill_member()
    machines["a3"].type("rm -r a3.etcd etcd.log; member a3 --auto-join --initial-cluster-state existing")
    wait_until(
        lambda: "this member is a voter" in machines["a3"].read("etcd.log"), lambda: machines["a3"].read("etcd.log")
    )
    cut_off_standby(machines, "del")
    wait_for_standby(machines)


def lose_first_site(machines):
    """Return the keys that were acknowledged before the last reading of the lag, and that lag."""
    client = machines["client"]
    machines["b1"].retry("curl -fs http://$IP:2381/metrics | grep '^etcd_mvcc_put_total [1-9]'")
    cut_off_standby(machines)
    wait_for_writes(client, 6)
    before = acknowledged(client)
    lag = int(read_lag(machines))
    for name in FIRST_SITE:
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
    for name in FIRST_SITE[:2]:
        machines[name].type("CLUSTER=$A,standby=$B TOKEN=first member $HOST --auto-join")
    machines["a1"].retry(f"{at('a1')} {CTL} put key-of-old-site value")
    wait_until(lambda: "cluster ID mismatch" in machines["b1"].read("etcd.log"), "a call of the old site")
    wait_for_writes(machines["client"], 3)
    assert find_missing(machines["client"], ["key-of-old-site"], "b1") == ["key-of-old-site"]


def test_a_standby_takes_over_and_hands_back(tmp_path):
    with open_machines(tmp_path, {}) as machines:
        client = machines["client"]
        start, *add_standby = read_steps("## A standby")
        follow(machines, [start])
        enable_authentication(client)
        follow(machines, add_standby)
        wait_for_standby(machines)
        report = json.loads(
            client.retry(f"etcdctl doctor -w json {only('quorum', 'members', 'learners', 'standby', 'lag')}")
        )
        assert report["findings"] == []
        replace_a_voter(machines)

        start_writer(client, *FIRST_SITE, "b1")
        client.type(f"({at('a1', 'b1')} etcdctl watch key --prefix; echo $? > watch.status) > watch.log 2>&1 &")
        wait_until(lambda: "PUT" in client.read("watch.log"), lambda: client.read("watch.log"))
        before, lag = lose_first_site(machines)
        assert "UNCERTAIN: later writes" in follow(machines, read_steps("### Switching to the standby"))
        wait_until(lambda: max(acknowledged(client).values()) > BUMP, lambda: client.read("writer.log"))

        missing = find_missing(client, before, "b1")
        assert 0 < len(missing) <= lag
        assert missing == list(before)[-len(missing) :] and len(missing) < len(before)
        check_watches(client, max(before.values()))
        check_return_of_old_site(machines)

        follow(machines, read_steps("### Going back"))
        follow(machines, add_standby)
        wait_for_writes(client, 3)
        client.type("kill $WRITER")
        wait_for_standby(machines)
        revisions = acknowledged(client)
        assert list(revisions.values()) == sorted(revisions.values())  # the old site has answered no later write
        assert find_missing(client, [key for key in revisions if revisions[key] > BUMP], *FIRST_SITE) == []
        assert "user name is empty" in client.attempt(f"ETCDCTL_USER= {CTL} get key")[1]


def leads(machine):
    return machine.attempt("curl -fs http://$IP:2381/metrics | grep -x 'etcd_server_is_leader 1'")[0] == 0


@pytest.mark.needs("cc")
def test_a_small_third_completes_the_quorum_and_does_not_lead(tmp_path):
    disk = [f"{name}={value}" for name, value in slow_disk(tmp_path, 30).items()]
    with (
        memory_limit(256 * 2**20) as limit,
        open_machines(tmp_path, {"a3": [*limit.launcher, "env", *disk]}) as machines,
    ):
        client, large = machines["client"], FIRST_SITE[:2]
        follow(machines, read_steps("## Two machines and a small third"))
        enable_authentication(client)
        start_writer(client, *large)
        wait_for_writes(client, 3)

        # With `behind` stopped, only the third has the newest writes when the other large machine is lost.
        behind, lost = large
        machines[behind].kill_member()
        wait_for_writes(client, 3)
        machines[lost].kill_member()
        machines[behind].type("member $HOST --auto-join")
        wait_for_writes(client, 3)

        wait_until(lambda: leads(machines[behind]), "the third to hand over", pause_seconds=0.5)
        assert find_missing(client, acknowledged(client), behind) == []
        assert limit.kills == 0
