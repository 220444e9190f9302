"""The chart under a kubelet, on volumes that have data: of another chart, of an earlier release, of dropped members."""

from pathlib import Path

import pytest

from tests.deploy.chart import PAGE, PASSWORD
from tests.deploy.chart_steps import (
    DELETE_CLAIMS,
    PLANNED_RESTORE,
    V2,
    WITH_ERRORS,
    check_needs_password,
    read_json,
)
from tests.deploy.image import IMAGE
from tests.deploy.released import extract_chart
from tests.deploy.statefulset_steps import update
from tests.support.machine import go_etcd
from tests.support.manual.page_blocks import shell_blocks

SETTINGS = f"--values etcd.yaml --set image.name={IMAGE}"


def test_a_cluster_in_bitnamis_layout_is_refused_and_then_moved(release):
    release.kubectl("label", "namespace", release.namespace, "pod-security.kubernetes.io/enforce-")
    install_other = f"""
        helm install etcd {Path(__file__).with_name("other_chart")} --set image={IMAGE},programs={go_etcd("3.6.18")}
        kubectl wait statefulset/etcd --for=jsonpath={{.status.readyReplicas}}=3 --timeout=10m
    """
    release.shell(install_other)
    release.shell(f"""
        ctl() {{ kubectl exec etcd-0 -- /upstream/etcdctl --dial-timeout=1m --command-timeout=1m "$@"; }}
        ctl put route old; ctl put route new
        ctl role add reader; ctl role grant-permission reader read route
        ctl user add app:secret; ctl user grant-role app reader
        ctl user add 'root:{PASSWORD}'; ctl auth enable
        kubectl create secret generic etcd-root '--from-literal=password={PASSWORD}'
    """)
    release.write_values({"passwordSecret": "etcd-root", "open": True})
    with pytest.raises(AssertionError, match="is of another chart"):
        release.shell(f"helm upgrade etcd contrib/helm {SETTINGS} 2>&1")

    release.shell("helm uninstall etcd --cascade=foreground --wait")
    release.shell(f"helm template etcd contrib/helm {SETTINGS} | tee objects.yaml | kubectl create --filename=-")
    for number in range(3):
        release.wait_logged(f"etcd-{number}", "No member is started: /data/data has data")
    release.shell("kubectl delete --filename=objects.yaml --cascade=foreground")

    release.shell(install_other)
    release.client_environment = {"ETCDCTL_USER": "root", "ETCDCTL_PASSWORD": PASSWORD}
    release.start_writer("etcd")
    before = read_json(release, "get", "route")["kvs"]
    release.run_script(WITH_ERRORS + shell_blocks(PAGE, "From Bitnami's chart")[0])
    with pytest.raises(AssertionError, match="already runs this chart"):
        release.shell(f"{WITH_ERRORS}rm -r last-state\n" + shell_blocks(PAGE, "From Bitnami's chart")[0])

    release.check_writes()
    check_needs_password(release)
    assert read_json(release, "get", "route")["kvs"] == before
    assert release.ctl_in_pod("--user=app:secret", "get", "route", "--rev=2") == "route\nold"


def test_the_first_chart_is_upgraded_and_restored_to_one_member_beside_old_claims(release, tmp_path):
    release.write_values({})
    release.run_script(f"helm install etcd {extract_chart(tmp_path)} {SETTINGS}")
    release.start_writer("etcd-client")
    read_pods = ("get", "pods,pvc", "--output=jsonpath={.items[*].metadata.uid}")
    pods, members = release.kubectl(*read_pods), release.read_members()

    with pytest.raises(AssertionError, match="any pod could read and write all keys"):
        release.upgrade("flags.log-level=warn")
    with pytest.raises(AssertionError, match="cannot be renamed"):
        release.upgrade("open=true,fullnameOverride=other")
    release.upgrade("open=true")
    assert release.kubectl(*read_pods) == pods
    update(release)
    assert release.read_members() == members

    # The member that stays lacks the last writes.
    release.upgrade("stopped=true")
    release.kubectl("delete", "pod", "etcd-0")
    release.wait_logged("etcd-0", "stopped=true")
    revision = read_json(release, "put", "last", "write")["header"]["revision"]
    with pytest.raises(AssertionError, match="data-etcd-1 belongs to a dropped member"):
        release.shell(f"{WITH_ERRORS}CHANGE=members=1\n{PLANNED_RESTORE}")
    with pytest.raises(AssertionError, match="data-etcd-1 belongs to a dropped member"):
        release.upgrade("members=3,stopped=false")

    # A rollback makes no check. The old volumes start first, and are a quorum.
    release.shell("helm rollback etcd 2")
    release.wait_logged("etcd-1", "Start etcd-0")
    release.kubectl("delete", "pod", "etcd-0")
    for pod in ("etcd-1", "etcd-2"):
        release.wait_logged(pod, "of another cluster than that of etcd-0")
    release.upgrade("members=1,stopped=true")
    release.size = 1
    release.run_script(WITH_ERRORS + DELETE_CLAIMS)

    release.check_writes()
    assert read_json(release, "get", "last")["kvs"][0]["mod_revision"] == revision


def test_pods_are_created_after_helm_has_deleted_their_account(release, tmp_path):
    release.size = 1
    release.write_values({"members": 1})
    release.run_script(f"helm install etcd {extract_chart(tmp_path)} {SETTINGS}")

    upgrade = "helm upgrade etcd contrib/helm --reuse-values --set flags.initial-cluster-state=existing"
    for delete_account in ("helm rollback etcd 1", upgrade):
        release.upgrade("open=true")
        release.kubectl("get", "serviceaccount/etcd-state")
        release.shell(delete_account)
        release.replace_pods("etcd-0")


def test_a_trial_gets_tls_and_keeps_its_claims_through_a_rollback_and_a_reinstall(release):
    release.size = 1
    release.follow("A trial on one node")
    release.upgrade("flags.enable-v2=true,placement.spreadBy=")
    release.run_script("kubectl delete pod etcd-0")
    release.kubectl(*V2, "set", "old", "kept")
    release.issue_certificate(release.namespace)
    release.shell(shell_blocks(PAGE, "Install")[0].splitlines()[0])

    release.run_script(f"{WITH_ERRORS}CHANGE=tlsSecret=etcd-tls\n{PLANNED_RESTORE}")
    assert release.ctl_in_pod("get", "greeting") == "greeting\nhello"
    assert release.kubectl(*V2, "--ca-file=/secrets/tls/ca.crt", "get", "old") == "kept"

    release.size = 3
    release.upgrade("members=3")
    release.wait_ready()
    members = release.ctl_in_pod("member", "list")
    release.shell("helm rollback etcd; kubectl wait pod/etcd-1 pod/etcd-2 --for=delete --timeout=10m")
    release.upgrade("members=3")
    release.wait_ready()
    assert release.ctl_in_pod("member", "list") == members

    release.shell("helm get values etcd -o yaml >etcd.yaml; helm uninstall etcd --cascade=foreground --wait")
    release.kubectl("delete", "pvc", "data-etcd-0")
    with pytest.raises(AssertionError, match="data-etcd-1 belongs to a dropped member"):
        release.shell(f"helm install etcd contrib/helm {SETTINGS},members=1 2>&1")
    apply = f"helm template etcd contrib/helm {SETTINGS},members=%d | kubectl apply --filename=-"
    release.size = 1
    release.run_script(apply % 1)
    release.ctl_in_pod("put", "greeting", "again")
    release.shell(apply % 3)
    for pod in ("etcd-1", "etcd-2"):
        release.wait_logged(pod, f"delete the claim data-{pod} and this pod")
    release.size = 3
    release.shell("kubectl delete pvc data-etcd-{1,2} --wait=false")
    release.replace_pods("etcd-1", "etcd-2")
    assert release.ctl_in_pod("get", "greeting", pod="etcd-2") == "greeting\nagain"
