"""The Helm chart without Kubernetes: what it renders and refuses, and its startup probe on a real member.

tests/deploy/test_chart.py runs it under a kubelet.
"""

import os
import re
import shutil
import subprocess
import time

import pytest
import yaml

from etcdkit.base.errors import UserEmpty
from etcdkit.base.password_file import read_password
from etcdkit.embed.settings.flags import parse_arguments
from tests.support.certificates import Authority
from tests.support.harness import clean_environment, start_etcd
from tests.support.hosts.helm import CHART, Refused, read_objects, render, run_helm
from tests.support.ours import PROGRAMS
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=4)

MANIFESTS = REPOSITORY / "contrib/kubernetes"
PATH = f"{PROGRAMS}:{os.defpath}"
CLIENT = {"podSelector": {"matchLabels": {"app": "gateway"}}}
EVERYTHING = {
    "image": {"name": "localhost:5000/etcdkit:1", "pullPolicy": "Always", "pullSecrets": ["registry"]},
    "resources": {"cpu": 0.5, "memory": "3Gi"},
    "storage": {"size": "20Gi", "className": "fast"},
    "placement": {"spreadBy": "zone", "nodeSelector": {"disk": "ssd"}, "tolerations": [{"key": "store"}]},
    "flags": {"quota-backend-bytes": 4 << 30, "max-snapshots": 0, "log-outputs": "a: #b", "enable-v2": ""},
    "podLabels": {"team": "true"},
    "podAnnotations": {"note": "a: #b"},
    "priorityClassName": "high",
    "omitUserId": True,
    "tlsSecret": "tls",
    "passwordSecret": "root",
    "networkPolicy": {"enabled": True, "clients": [CLIENT]},
    "backup": {"claim": "archives"},
    "prometheus": {"monitor": True, "alerts": True, "labels": {"release": "monitoring"}},
}


@pytest.fixture(scope="module")
def everything():
    return render(EVERYTHING, release="cart")


def pod_of(workload):
    return workload["spec"]["template"]["spec"]


def read_manifests():
    files = yaml.safe_load((MANIFESTS / "kustomization.yaml").read_text())["resources"]
    return read_objects(*((MANIFESTS / file).read_text() for file in files))


def test_the_manifests_are_rendered_from_the_chart():
    values = yaml.safe_load((MANIFESTS / "values.yaml").read_text())

    assert read_manifests() == render(values | {"open": False}), "run tools/render_chart.sh"


def test_the_manifests_add_only_the_checks_to_a_cluster_of_the_released_ones():
    objects = {name: each for name, each in read_manifests().items() if not name.endswith("/etcd-state")}
    del objects["NetworkPolicy/etcd"], objects["StatefulSet/etcd"]["metadata"]["annotations"]
    pod = pod_of(objects["StatefulSet/etcd"])
    del pod["serviceAccountName"], pod["serviceAccount"]
    pod["automountServiceAccountToken"] = False
    (member,) = pod["containers"]
    del member["command"], member["startupProbe"]
    added = ("POD_UID", "ETCD_TRUST_PEER_NETWORK", "RECORDED_STATE")
    member["env"] = [each for each in member["env"] if each["name"] not in added]

    assert objects == read_objects((REPOSITORY / "tests/deploy/statefulset-0.6.yaml").read_text())


@pytest.mark.parametrize("values", [{}, EVERYTHING, EVERYTHING | {"stopped": True}])
def test_lint(values):
    assert "0 chart(s) failed" in run_helm("lint", "--strict", values=values)


@pytest.mark.parametrize("members", [1, 3, 5])
def test_the_members_meet_the_production_checklist(members):
    statefulset = render({"members": members, "tlsSecret": "tls", "passwordSecret": "root"})["StatefulSet/etcd"]
    pod = pod_of(statefulset)
    flags = parse_arguments(pod["containers"][0]["args"]).values

    assert statefulset["spec"]["replicas"] == members
    assert flags["initial-cluster"] == ",".join(f"etcd-{n}=https://etcd-{n}.etcd:2380" for n in range(members))
    assert flags["initial-cluster-token"] == "etcd.shop"
    assert flags["enable-v2"] is False
    assert flags["auto-compaction-retention"] == "1h"
    assert flags["peer-client-cert-auth"] is True
    (rule,) = pod["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert rule == {"topologyKey": "kubernetes.io/hostname", "labelSelector": statefulset["spec"]["selector"]}


def test_values_reach_the_pods_unchanged(everything):
    statefulset = everything["StatefulSet/cart-etcd"]
    (member,) = pod_of(statefulset)["containers"]
    claim = statefulset["spec"]["volumeClaimTemplates"][0]["spec"]

    assert {"--quota-backend-bytes=4294967296", "--max-snapshots=0", "--log-outputs=a: #b"} < set(member["args"])
    assert "enable-v2" not in str(member["args"])
    assert member["resources"] == {"requests": {"cpu": "0.5", "memory": "3Gi"}, "limits": {"memory": "3Gi"}}
    assert (claim["storageClassName"], claim["resources"]["requests"]["storage"]) == ("fast", "20Gi")
    for pod in map(pod_of, (statefulset, everything["Deployment/cart-etcd-backup"])):
        assert (pod["nodeSelector"], pod["tolerations"]) == ({"disk": "ssd"}, [{"key": "store"}])
        assert pod["imagePullSecrets"] == [{"name": "registry"}]
        assert pod["containers"][0]["image"] == "localhost:5000/etcdkit:1"
        assert pod["priorityClassName"] == "high"
        assert not pod["securityContext"].keys() & {"runAsUser", "runAsGroup", "fsGroup"}
    for workload in (statefulset, everything["Deployment/cart-etcd-backup"]):
        labels = workload["spec"]["selector"]["matchLabels"] | {"team": "true"}
        assert workload["spec"]["template"]["metadata"] == {"labels": labels, "annotations": {"note": "a: #b"}}


def test_values_that_an_installed_release_lacks_have_their_defaults():
    added = ("fullnameOverride", "podLabels", "podAnnotations", "priorityClassName", "omitUserId")

    assert render(dict.fromkeys(added)) == render({})


def test_a_copy_under_an_alias_keeps_its_name_and_a_second_alias_needs_another(tmp_path):
    shutil.copytree(CHART, tmp_path / "charts/etcdkit", symlinks=True)

    def list_clusters(**aliases):
        dependencies = [{"name": "etcdkit", "version": "*", "alias": alias} for alias in aliases]
        parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": dependencies}
        (tmp_path / "Chart.yaml").write_text(yaml.dump(parent))
        common = {"image": {"name": "etcdkit"}, "open": True}
        values = {alias: common | {"fullnameOverride": name} for alias, name in aliases.items()}
        objects = read_objects(run_helm("template", "shop", values=values, chart=tmp_path))
        return {each["metadata"]["name"] for each in objects.values() if each["kind"] == "StatefulSet"}

    assert list_clusters(routes="") == {"shop-etcd"}
    assert list_clusters(routes="", locks="locks") == {"shop-etcd", "locks"}
    with pytest.raises(Refused, match="both have the name shop-etcd: set fullnameOverride"):
        list_clusters(routes="", locks="")


def test_the_notes_say_how_to_wait_or_that_the_members_are_stopped():
    for stopped, text in ((False, "readyReplicas}'=3"), (True, "with stopped=true")):
        output = run_helm("install", "--dry-run=client", "etcd", values={"stopped": stopped})
        assert text in output.partition("\nNOTES:")[2]


@pytest.mark.parametrize(
    ("result", "age_hours", "is_ready"),
    [(1, 12, True), (1, 14, False), (0, 0, False), (None, 5, True), (None, 7, False)],
)
@pytest.mark.parametrize("label", ["", '{directory="/data/etcd-1"}'], ids=["image of 1.1", "labelled"])
def test_the_backup_pod_is_ready_with_a_recent_archive_and_no_failure(
    everything, tmp_path, label, result, age_hours, is_ready
):
    (tmp_path / "archive.db").touch()
    os.utime(tmp_path / "archive.db", (0, time.time() - 3600 * age_hours))
    if result is not None:
        (tmp_path / "backup.txt").write_text(f"etcd_backup_last_attempt_successful{label} {result}\n")
    probe = pod_of(everything["Deployment/cart-etcd-backup"])["containers"][0]["readinessProbe"]["exec"]["command"]

    code = subprocess.call([re.sub("/tmp/metrics|/data/cart-etcd", str(tmp_path), word) for word in probe])

    assert (code == 0) == is_ready


def test_the_alerts_count_members_of_any_name_but_not_the_backup_pod():
    objects = render(EVERYTHING | {"fullnameOverride": "store"})
    jobs = []
    for kind, name in (("StatefulSet", "store"), ("Deployment", "store-backup")):
        monitor, workload = objects[f"PodMonitor/{name}"]["spec"], objects[f"{kind}/{name}"]
        (endpoint,) = monitor["podMetricsEndpoints"]
        assert monitor["selector"] == workload["spec"]["selector"]
        assert endpoint["port"] == pod_of(workload)["containers"][-1]["ports"][0]["name"]
        jobs += [rule["replacement"] for rule in endpoint["relabelings"] if rule["targetLabel"] == "job"]

    assert jobs == ["shop/store-etcd", "backup"]


@pytest.mark.parametrize("secret", [b"secret", b"\xef\xbb\xbf a:\xc3\xa9 \r\nmore\r\n"])
def test_the_backup_reads_the_password_as_a_joining_member_does(everything, tmp_path, secret):
    file = tmp_path / "password"
    file.write_bytes(secret)
    script = pod_of(everything["Deployment/cart-etcd-backup"])["containers"][0]["command"][-1]
    login = (
        script.replace("/tmp/metrics", str(tmp_path))
        .replace("/secrets/root/password", str(file))
        .partition("exec etcdctl")[0]
    )

    user = subprocess.check_output(["sh", "-c", f"{login}printenv ETCDCTL_USER"], env={"PATH": PATH})

    assert user == b"root:%s\n" % read_password(str(file))


def test_two_releases_share_no_name(everything):
    assert all("/cart-etcd" in name for name in everything)
    assert not re.findall(r"app: etcd|(?<!cart-)etcd-(?:\d|client)|\.etcd\b", yaml.dump(everything))


def test_the_network_policy_admits_clients_only_to_the_client_port(everything):
    members = {"podSelector": everything["StatefulSet/cart-etcd"]["spec"]["selector"]}
    backup = {"podSelector": everything["Deployment/cart-etcd-backup"]["spec"]["selector"]}
    policy = everything["NetworkPolicy/cart-etcd"]["spec"]

    assert policy["podSelector"] == members["podSelector"]
    admitted = {port["port"]: rule.get("from") for rule in policy["ingress"] for port in rule["ports"]}
    assert admitted == {2379: [members, backup, CLIENT], 2380: [members], 2381: None}


def test_prometheus_gets_the_metrics_port_and_the_shipped_alerts():
    objects = render({"prometheus": EVERYTHING["prometheus"]})
    monitor, rules, statefulset = (objects[f"{kind}/etcd"] for kind in ("PodMonitor", "PrometheusRule", "StatefulSet"))
    (member,) = pod_of(statefulset)["containers"]
    (port,) = member["ports"]

    assert monitor["spec"]["selector"] == statefulset["spec"]["selector"]
    assert monitor["spec"]["podMetricsEndpoints"][0]["port"] == port["name"]
    assert f"--listen-metrics-urls=http://0.0.0.0:{port['containerPort']}" in member["args"]
    assert rules["spec"] == yaml.safe_load((REPOSITORY / "contrib/prometheus/alerts.yml").read_text()), (
        "run tools/render_chart.sh"
    )
    assert monitor["metadata"]["labels"] == rules["metadata"]["labels"] == {"release": "monitoring"}


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ({"image": {}}, "set image.name"),
        ({"podLabels": {"app": "mine"}}, "podLabels.app"),
        ({"members": 2}, "members"),
        ({"password": "secret"}, "password"),
        ({"resources": {"memory": "512m"}}, "memory"),
        ({"backup": {"every": "0 3 * * *"}}, "every"),
        ({"backup": {"keep": 0}}, "keep"),
        # Kubernetes would drop the unknown field, and admit all pods.
        ({"networkPolicy": {"clients": [{"podSelector": {"tier": "web"}}]}}, "tier"),
        ({"flags": {"--log-level": "warn"}}, "--log-level"),
        ({"flags": {"client-cert-auth": True, "trusted-ca-file": "/ca.crt"}}, "needs tlsSecret"),
        ({"flags": {"client-cert-auth": True}, "tlsSecret": "tls"}, "needs tlsSecret and flags.trusted-ca-file"),
        ({"flags": {"data-dir": "/tmp"}}, "flags.data-dir conflicts"),
        ({"flags": {"trust-peer-network": True}}, "flags.trust-peer-network conflicts"),
        ({"flags": {"force-new-cluster": True}}, "flags.force-new-cluster conflicts"),
        ({"flags": {"peer-client-cert-auth": False}, "tlsSecret": "tls"}, "flags.peer-client-cert-auth conflicts"),
    ],
)
def test_a_wrong_value_is_refused_by_its_name(values, named):
    with pytest.raises(Refused, match=named):
        render(values)


def test_a_name_that_pods_cannot_have_is_refused():
    with pytest.raises(Refused, match="at most 52 characters"):
        render({}, release="a" * 48)


def test_the_manual_lists_each_value():
    page = (CHART / "README.md").read_text()
    for name, value in yaml.safe_load((CHART / "values.yaml").read_text()).items():
        is_group = isinstance(value, dict) and name != "flags"
        for each in [f"{name}.{key}" for key in value] if is_group else [name]:
            assert f"`{each}`" in page


@pytest.mark.parametrize("flags", [[], ["--behave-as=3.7"], ["--client-cert-auth"]], ids=str)
def test_the_startup_probe_succeeds_only_with_authentication_on(tmp_path, flags):
    authority = Authority(tmp_path, "ca")
    pair = authority.issue("member")
    flags = [*flags, *pair.flags(), f"--trusted-ca-file={authority.cert}", "--bcrypt-cost=4"]
    settings = {"CACERT": authority.cert, "CERT": pair.cert, "KEY": pair.key}
    settings |= dict.fromkeys(("DIAL_TIMEOUT", "COMMAND_TIMEOUT"), f"{PATIENCE_SECONDS}s")
    environment = clean_environment({f"ETCDCTL_{name}": str(value) for name, value in settings.items()})
    environment["PATH"] = PATH
    password = " -a b:$c'\"\\n"

    def succeeds(*command):
        return subprocess.run(command, env=environment, check=False).returncode == 0

    def is_allowed(*arguments):
        return succeeds(reference_binary("etcdctl"), f"--endpoints={member.client_url}", *arguments)

    def probe(secret):
        (tmp_path / "password").write_text(secret)
        return succeeds("sh", CHART / "files/enable-auth.sh", member.client_url, tmp_path / "password")

    options = {"binary": PROGRAMS / "etcd", "client_scheme": "https", "wait": False}
    with start_etcd(tmp_path, flags=flags, **options) as member:
        wait_until(lambda: is_allowed("get", "key"))
        assert is_allowed("user", "add", "root:earlier")

        assert not probe("")
        assert probe(f"\ufeff{password}\r\n")
        assert probe("outdated")

        assert not is_allowed("get", "key")
        assert is_allowed(f"--user=root:{password}", "get", "key")

    environment |= {"ETCDCTL_DIAL_TIMEOUT": "10ms", "ETCDCTL_COMMAND_TIMEOUT": "10ms"}
    assert not probe(password)


def find_etcd_variables(values):
    (member,) = pod_of(render(values)["StatefulSet/etcd"])["containers"]
    return {each["name"]: each["value"] for each in member["env"] if each["name"].startswith("ETCD_")}


def find_password_flags(values):
    (member,) = pod_of(render(values)["StatefulSet/etcd"])["containers"]
    return [flag for flag in member["args"] if flag.startswith("--initial-root-password-file=")]


def test_a_new_release_has_authentication_on_before_the_probe_runs(tmp_path):
    (tmp_path / "password").write_text("secret\n")
    flags = [flag.replace("/secrets/root", str(tmp_path)) for flag in find_password_flags({"passwordSecret": "root"})]

    with start_etcd(tmp_path, binary=PROGRAMS / "etcd", flags=flags) as member:
        with patient_client([member.client_url]) as client, pytest.raises(UserEmpty):
            client.kv.put(b"key", b"")
        with patient_client([member.client_url], user=b"root", password=b"secret") as client:
            client.kv.put(b"key", b"")


def test_only_a_release_that_names_its_v2_setting_gets_the_initial_password():
    def count(flags):
        return len(find_password_flags({"passwordSecret": "root", "flags": flags}))

    assert [count({"enable-v2": value}) for value in (True, False, "", None)] == [1, 1, 0, 0]
    assert count({"initial-root-password-file": "/other"}) == 1
    assert not find_password_flags({})


@pytest.mark.parametrize(
    "values",
    [
        {},
        {"open": None},  # as in a release of an earlier chart
        {"passwordSecret": "root"},
        {"tlsSecret": "tls"},
        {"tlsSecret": "tls", "flags": {"client-cert-auth": "false"}},
        {"networkPolicy": {"clients": [CLIENT]}},
    ],
    ids=str,
)
def test_a_release_with_an_open_port_is_refused(values):
    with pytest.raises(Refused, match="any pod could read and write all keys"):
        render({"open": False} | values)


@pytest.mark.parametrize(
    ("values", "trust"),
    [
        ({"tlsSecret": "tls", "passwordSecret": "root"}, None),
        ({"tlsSecret": "tls", "flags": {"client-cert-auth": True, "trusted-ca-file": "/secrets/tls/ca.crt"}}, None),
        ({"networkPolicy": {"enabled": True}}, "true"),
        ({"open": True}, "true"),
    ],
    ids=str,
)
def test_the_peer_network_is_trusted_only_with_a_policy_or_consent(values, trust):
    assert find_etcd_variables({"open": False} | values).get("ETCD_TRUST_PEER_NETWORK") == trust


def test_only_the_members_may_record_the_start_and_only_in_their_config_map(everything):
    pod, binding = pod_of(everything["StatefulSet/cart-etcd"]), everything["RoleBinding/cart-etcd-state"]
    (source,) = (each["valueFrom"] for each in pod["containers"][0]["env"] if each["name"] == "RECORDED_STATE")
    (rule,) = everything[f"Role/{binding['roleRef']['name']}"]["rules"]

    assert binding["subjects"] == [{"kind": "ServiceAccount", "name": pod["serviceAccountName"]}]
    assert pod["automountServiceAccountToken"] is True
    assert (rule["verbs"], rule["resourceNames"]) == (["patch"], [source["configMapKeyRef"]["name"]])
    assert "data" not in everything[f"ConfigMap/{rule['resourceNames'][0]}"], "an upgrade would overwrite the record"
    assert pod_of(everything["Deployment/cart-etcd-backup"])["automountServiceAccountToken"] is False
    assert "ConfigMap/etcd-state" in render({"stopped": True}), "a restore would delete the record"


def test_helm_owns_both_fields_that_name_the_account(everything):
    """Otherwise the alias brings the name back after Helm has deleted the account, and no pod can be created."""
    pod = pod_of(everything["StatefulSet/cart-etcd"])

    assert pod["serviceAccount"] == pod["serviceAccountName"]


@pytest.mark.parametrize("state", ["new", "existing"])
def test_a_release_that_gives_its_state_needs_no_access_to_kubernetes(state):
    objects = render({"flags": {"initial-cluster-state": state}})
    pod = pod_of(objects["StatefulSet/etcd"])

    assert "etcd-state" not in yaml.dump(objects)
    assert pod["automountServiceAccountToken"] is False and "startupProbe" not in pod["containers"][0]


@pytest.mark.parametrize("allows", [False, True])
def test_the_backup_can_accept_missing_v2_keys(allows):
    objects = render({"open": True, "backup": {"claim": "archives", "allowMissingV2": allows}}, release="cart")
    script = pod_of(objects["Deployment/cart-etcd-backup"])["containers"][0]["command"][-1]
    command = script.replace("\\\n", "").splitlines()[-1].split()
    assert command[:4] == ["exec", "etcdctl", "snapshot", "save"]
    assert ("--allow-missing-v2" in command) == allows
