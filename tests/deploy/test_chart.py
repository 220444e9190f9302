"""Runs contrib/helm with the real image under a kubelet, beside a writer."""

import json
import re
import time

import pytest

from tests.deploy.chart import PAGE, PASSWORD, REPLACE_CERTIFICATE
from tests.deploy.chart_steps import V2, check_needs_password
from tests.deploy.statefulset_steps import REPLACE_VOLUME, UPGRADE, update
from tests.support.manual.page_blocks import shell_blocks
from tests.support.patience import wait_until


def renew_certificate(release):
    serial = release.issue_certificate(release.namespace)
    release.run_script(REPLACE_CERTIFICATE)
    wait_until(lambda: release.read_serials() == {serial}, pause_seconds=10)
    assert release.ask_peer_port("etcd-0")
    release.issue_certificate("another-namespace")
    assert not release.ask_peer_port("etcd-0")
    release.check_writes()


def restore_backup(release):
    began = time.monotonic()
    revision = json.loads(release.ctl("put", "marker", "saved", "--write-out=json"))["header"]["revision"]

    def is_saved():
        names = release.kubectl("exec", "deploy/etcd-backup", "--", "ls", "/data/etcd").split()
        return any(int(name[:-3].rpartition("-")[2]) >= revision for name in names if name.endswith(".db"))

    wait_until(is_saved, pause_seconds=5)
    release.kubectl("wait", "pods", "--selector=app=etcd-backup", "--for=condition=Ready", "--timeout=4m")
    release.follow("Backups")
    release.ctl("put", "marker", "not saved")

    release.shell("".join(shell_blocks(PAGE, "Restore")))
    release.forget_writes(began, time.monotonic())
    release.wait_ready()

    release.check_writes()
    assert release.ctl("get", "marker", "--print-value-only") == "saved"
    check_needs_password(release)
    revision += 1_000_000_000
    wait_until(is_saved, "a backup of the restored cluster", pause_seconds=5)


def test_the_life_of_a_cluster_with_tls_and_a_password(release):
    release.prepare_secrets()
    release.create_claim("archives")
    release.write_values({"backup": {"claim": "archives", "every": "30s"}, "networkPolicy": {"enabled": True}})
    release.follow("Install")
    check_needs_password(release)
    release.start_writer("etcd-client")
    release.check_writes()

    for setting in ("members=1", "tlsSecret="):
        with pytest.raises(AssertionError, match="a restore; see"):
            release.upgrade(setting)
    release.run_script(UPGRADE)
    update(release)
    assert release.kubectl("get", "pods", "--output=jsonpath={..args}").count("--log-level=warn") == 3

    renew_certificate(release)
    restore_backup(release)

    # After the restore, because the members' IDs then no longer follow from the token in their flags.
    before = release.read_members()
    release.run_script(REPLACE_VOLUME)
    release.check_writes()
    assert [name for name, member in release.read_members().items() if member != before[name]] == ["etcd-1"]


def test_one_member_waits_for_its_password_and_grows_to_five(release):
    release.prepare_secrets()
    release.write_values({"members": 1})
    release.size = 1
    release.shell("echo >password\n" + shell_blocks(PAGE, "Install")[0])

    release.wait_logged("etcd-0", "No member is started: the password has 0 bytes")
    endpoints = ("get", "endpointslices", "--selector=kubernetes.io/service-name=etcd-client")
    assert release.kubectl(*endpoints, "--output=jsonpath={..conditions.ready}") == "false"

    release.kubectl("patch", "secret", "etcd-root", "--patch", json.dumps({"stringData": {"password": PASSWORD}}))
    release.run_script("kubectl delete pod etcd-0")
    check_needs_password(release)
    release.start_writer("etcd-client")

    release.size = 5
    release.upgrade("members=5")
    release.wait_ready()
    release.check_writes()

    release.size = 3
    release.upgrade("members=3")
    release.wait_ready()
    for name in ("etcd-3", "etcd-4"):
        release.ctl("member", "remove", f"{release.read_members()[name]['ID']:x}")
    release.check_writes()


def test_a_restore_cannot_end_beside_the_claim_of_a_dropped_member(release):
    release.prepare_secrets()
    release.write_values({"members": 1})
    release.size = 1
    release.run_script(shell_blocks(PAGE, "Install")[0])
    release.create_claim("data-etcd-2")
    release.upgrade("flags.log-level=warn")

    release.upgrade("stopped=true")
    with pytest.raises(AssertionError, match="data-etcd-2 belongs to a dropped member"):
        release.upgrade("stopped=false")
    release.kubectl("delete", "pvc", "data-etcd-2")
    release.upgrade("stopped=false")

    release.wait_ready()
    release.start_writer("etcd-client")
    release.check_writes()
    check_needs_password(release)


def test_the_backup_pod_and_its_metrics_show_a_volume_that_takes_no_writes(release):
    release.create_claim("archives")
    release.write_values(
        {"members": 1, "open": True, "backup": {"claim": "archives", "every": "5s"}, "prometheus": {"monitor": True}}
    )
    # The node has no Prometheus Operator.
    parts = "--show-only=templates/{services,state,statefulset,backup}.yaml"
    release.shell(f"helm template etcd contrib/helm -f etcd.yaml --set image.name=$IMAGE {parts} | kubectl create -f-")

    def check(is_ready):
        release.kubectl("wait", "pods", "-lapp=etcd-backup", f"--for=condition=Ready={is_ready}", "--timeout=4m")
        address = release.kubectl("get", "pods", "-lapp=etcd-backup", "--output=jsonpath={..podIP}")
        page = release.shell(f"curl --silent --include http://{address}:2381/backup.txt")
        assert "text/plain" in page
        assert re.search(rf"(?m)^etcd_backup_last_attempt_successful\S* {int(is_ready)}$", page)

    release.kubectl("rollout", "status", "deploy/etcd-backup", "--timeout=4m")
    check(is_ready=True)
    for mode, is_ready in (("500", False), ("700", True)):
        release.kubectl("exec", "deploy/etcd-backup", "--", "chmod", mode, "/data/etcd")
        check(is_ready)


def test_a_cluster_from_the_released_files_keeps_its_data(release):
    release.apply_released("0.6")
    release.start_writer("etcd-client")
    release.kubectl(*V2, "set", "old", "kept")
    members = release.read_members()
    read_flags = ("get", "pods", "--output=jsonpath={..args}")
    flags = release.kubectl(*read_flags)
    release.write_values({})

    (take_over,) = shell_blocks("contrib/kubernetes/README.md", "Moving to the chart")
    with pytest.raises(AssertionError, match="pass that folder's values"):
        release.shell("exec 2>&1\n" + take_over.replace("--values contrib/kubernetes/values.yaml", ""))
    release.shell(take_over)
    release.upgrade("resources.memory=512Mi")
    release.replace_pods("--all")

    release.check_writes()
    assert release.read_members() == members
    assert release.kubectl(*read_flags) == flags
    assert release.kubectl(*V2, "get", "old") == "kept"
    assert len(release.ctl("get", "written/", "--prefix", "--keys-only", "--rev=2").split()) == 1
