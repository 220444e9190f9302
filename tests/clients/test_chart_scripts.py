"""What the chart's scripts check before they stop a cluster. kubectl is a mock, and Helm has no cluster."""

import json
import os
import subprocess

import pytest

from tests.support.hosts.helm import CHART, need_helm

pytestmark = pytest.mark.slow(order=4)

KUBECTL = """
case "$*" in
*replicas*) echo 1 ;;
*whenDeleted*) echo "$POLICY" ;;
*pvc/*) [ "$2" = "pvc/$CLAIM" ] ;;
esac
"""
# It records each change in the file `changes`, and ends the script at the first one that starts or stops pods.
HELM = """
case "$*" in
template* | get*) exec "$HELM" "$@" ;;
upgrade*--dry-run=server*) exec "$HELM" template "$2" "$3" --set image.name=etcdkit,open=true "$5" "$6" ;;
esac
echo "$1 $2" >>changes
[ "$1" = uninstall ]
"""


def run_script(folder, *words, chart="etcdkit", claim="data-shop-etcd-0", policy="Retain"):
    """Run it for the release `shop`, which is of `chart`. Return its errors, and the changes that it has asked for."""
    for name, text in (("kubectl", KUBECTL), ("helm", HELM)):
        (folder / name).write_text(f"#!/bin/sh{text}")
        (folder / name).chmod(0o755)
    release = {"name": "shop", "namespace": "default", "version": 1, "info": {"status": "deployed"}}
    (folder / "releases").write_text(json.dumps([release | {"chart": {"metadata": {"name": chart}}}] if chart else []))
    (folder / "changes").touch()
    environment = {
        "PATH": f"{folder}:{os.defpath}",
        "HOME": str(folder),
        "HELM": str(need_helm()),
        "HELM_DRIVER": "memory",
        "HELM_MEMORY_DRIVER_DATA": "releases",
        "HELM_NAMESPACE": "default",
        "ETCDKIT_RELEASE": "shop",
        "CLAIM": claim,
        "POLICY": policy,
    }
    command = [CHART / "scripts" / words[0], *words[1:]]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode
    return done.stderr, (folder / "changes").read_text().splitlines()


def move_from_bitnami(folder, **cluster):
    return run_script(folder, "from-bitnami.sh", "--set=image.name=etcdkit,open=true", **cluster)


@pytest.mark.parametrize(
    ("cluster", "reason"),
    [
        ({"chart": "gateway"}, "is of the chart gateway"),
        ({"chart": "etcd", "claim": "data-other-0"}, "data-shop-etcd-0"),
        ({"chart": "etcd", "policy": "Delete"}, "persistentVolumeClaimRetentionPolicy"),
    ],
)
def test_no_release_is_uninstalled_with_an_application_or_its_data(tmp_path, cluster, reason):
    errors, changes = move_from_bitnami(tmp_path, **cluster)

    assert changes == []
    assert reason in errors


@pytest.mark.parametrize(("chart", "policy"), [("etcd", "Retain"), ("etcd", ""), ("etcdkit", "Retain")])
def test_bitnamis_release_or_that_of_a_failed_move_is_replaced(tmp_path, chart, policy):
    assert move_from_bitnami(tmp_path, chart=chart, policy=policy)[1] == ["uninstall shop", "install shop"]


def test_claims_without_a_release_are_taken_over(tmp_path):
    assert move_from_bitnami(tmp_path, chart="", policy="")[1][-1] == "install shop"


@pytest.mark.parametrize(("change", "reason"), [("member=1", "member"), ("members=2", "members")])
def test_a_planned_restore_with_a_wrong_value_stops_no_member(tmp_path, change, reason):
    errors, changes = run_script(tmp_path, "planned-restore.sh", change)

    assert changes == []
    assert "schema" in errors and reason in errors


def test_a_planned_restore_with_a_right_value_stops_the_members(tmp_path):
    assert run_script(tmp_path, "planned-restore.sh", "members=1")[1] == ["upgrade shop"]
