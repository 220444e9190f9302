"""The chart under a kubelet, after the loss of a node or of most volumes."""

import json
import time

import pytest

from tests.deploy.chart import PAGE
from tests.deploy.chart_steps import PLANNED_RESTORE, WITH_ERRORS, check_needs_password, read_json
from tests.deploy.statefulset_steps import REPLACE_VOLUME
from tests.support.manual.page_blocks import shell_blocks

RECOVER = "".join(shell_blocks(PAGE, "A lost quorum"))
(LEAVE_DEAD_NODE,) = shell_blocks(PAGE, "A dead node")
AS_TENANT = 'kubectl() { command kubectl --as=tenant "$@"; }; export -f kubectl\n'
STEPS = f"{WITH_ERRORS}. contrib/helm/scripts/steps.sh\n"


def install(release):
    release.prepare_secrets()
    release.write_values({})
    release.follow("Install")
    release.start_writer("etcd-client")


def check_refused(release, steps, message):
    """The steps fail with the message, and change neither the release nor a pod on a live node."""
    read_state = """
        helm get values etcd
        kubectl get pods --field-selector=spec.nodeName!=dead \
            --output=custom-columns=:.metadata.uid,:.metadata.deletionTimestamp
    """
    before = release.shell(read_state)
    with pytest.raises(AssertionError, match=message):
        release.shell(WITH_ERRORS + steps)
    assert release.shell(read_state) == before


def lose_volume(release, pod):
    release.shell(REPLACE_VOLUME.replace("etcd-1", pod))
    release.kubectl("wait", f"pod/{pod}", "--for=create", "--timeout=10m")


def move_to_dead_node(release):
    """Give etcd-1 an empty volume, on a node that has no kubelet."""
    status = {"conditions": [{"type": "Ready", "status": "Unknown"}]}
    dead = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "dead"}, "status": status}
    binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "etcd-1"}, "target": {"name": "dead"}}
    release.kubectl("cordon", "sandbox")
    lose_volume(release, "etcd-1")
    for each in (dead, binding):
        release.shell(f"kubectl create --filename=- <<<'{json.dumps(each)}'")
    release.kubectl("uncordon", "sandbox")


def test_a_lost_quorum_is_rebuilt_from_the_survivor(release):
    install(release)
    release.ctl("user", "add", "app:secret")
    release.ctl("put", "order", "paid", f"--lease={read_json(release, 'lease', 'grant', '3600')['ID']:x}")
    began = time.monotonic()
    release.check_writes()
    before = read_json(release, "get", "order")

    # From now on, a new pod finds no node beside the survivor.
    release.upgrade("placement.spreadBy=kubernetes.io/hostname")
    for pod in ("etcd-0", "etcd-1"):
        lose_volume(release, pod)
    release.forget_writes(began, time.monotonic())
    check_refused(release, RECOVER, "etcd-0 has no node")

    release.upgrade("placement.spreadBy=")
    release.kubectl("delete", "pods", "-l", "app=etcd", "--wait=false")
    for pod in ("etcd-0", "etcd-1"):
        release.wait_logged(pod, "auto-join: waiting")
    release.run_script(WITH_ERRORS + RECOVER)

    release.check_writes()
    check_needs_password(release)
    after = read_json(release, "get", "order")
    assert after["kvs"] == before["kvs"]
    assert after["header"]["revision"] > before["header"]["revision"] + 1_000_000_000
    assert release.ctl("user", "list").split() == ["app", "root"]


def test_a_release_that_has_lost_all_volumes_waits_for_a_restore(release):
    release.size = 1
    release.follow("A trial on one node")
    release.ctl_in_pod("snapshot", "save", "/tmp/backup.db")
    release.shell("kubectl cp etcd-0:/tmp/backup.db backup.db")
    release.upgrade("flags.log-level=info")

    lose_volume(release, "etcd-0")
    release.wait_logged("etcd-0", "auto-join: waiting")
    release.run_script("".join(shell_blocks(PAGE, "Restore")))

    assert release.ctl_in_pod("get", "greeting") == "greeting\nhello"


def test_no_step_stops_members_and_then_waits_for_a_dead_node(release, request):
    install(release)
    release.kubectl("create", "rolebinding", "tenant", "--clusterrole=admin", "--user=tenant")
    # After a failure, the pod of this node would keep the namespace from being deleted.
    request.addfinalizer(lambda: release.kubectl("delete", "node", "dead", "--ignore-not-found"))
    move_to_dead_node(release)

    advice = r"dead, the node of etcd-1, .*\s+kubectl delete pvc data-etcd-1 .*\s+kubectl delete pod etcd-1 --force"
    for steps in (
        "touch backup.db\n" + shell_blocks(PAGE, "Restore")[0],
        f"CHANGE=members=1\n{PLANNED_RESTORE}",
        RECOVER,
        *shell_blocks(PAGE, "From Bitnami's chart"),
        f"{AS_TENANT}{RECOVER}",
    ):
        check_refused(release, steps, advice)

    # As if the node had died just after the check. The wait ends, and the other members can be started again.
    for steps in ("check_nodes() { :; }; set_stopped true", "set_stopped false"):
        with pytest.raises(AssertionError, match=r"not stopped: .*etcd-1"):
            release.shell(f"{STEPS}sleep() {{ :; }}\n{steps}")

    release.run_script(LEAVE_DEAD_NODE)
    release.check_writes()
    for user in ("", AS_TENANT):
        release.shell(f"{STEPS}{user}check_nodes")
