"""Lets kubeadm write certificates, kubeconfigs and manifests for three nodes. The first has the control plane.

The nodes share one network namespace, so each has addresses of its own. What differs from kubeadm's defaults is in its
configuration; the commands of the manifests are run as they stand.
"""

import json
import re
import shutil
import subprocess
from dataclasses import dataclass

import yaml

from tests.support.harness import clean_environment

CONTROLLERS = ("kube-controller-manager", "kube-scheduler")


@dataclass(frozen=True)
class Node:
    name: str
    address: str

    @property
    def client_url(self):
        return f"https://{self.address}:2379"

    @property
    def peer_url(self):
        return f"https://{self.address}:2380"

    @property
    def metrics_url(self):
        return f"http://{self.address}:2381"


# Addresses for documentation. kubeadm refuses those of loopback.
NODES = tuple(Node(f"node{number}", f"192.0.2.{number}") for number in (1, 2, 3))
INITIAL_CLUSTER = ",".join(f"{node.name}={node.peer_url}" for node in NODES)


def run(*command, **variables):
    """Return what a program prints. Raise ChildProcessError with its error text."""
    words = [str(word) for word in command]
    done = subprocess.run(
        words, capture_output=True, text=True, env=clean_environment(variables), timeout=600, check=False
    )
    if done.returncode:
        raise ChildProcessError(f"{' '.join(words)}: {done.stderr[-500:]}")
    return done.stdout


def _arguments(**values):
    return [{"name": name.replace("_", "-"), "value": value} for name, value in values.items()]


class Kubeadm:
    """Each node has a folder with `pki`, `manifests` and `data`."""

    def __init__(self, programs, folder, behave_as):
        self._program = programs / "kubeadm"
        self._folder = folder
        self._behave_as = behave_as
        # Without a version in its configuration, kubeadm asks the internet for one.
        self.version = re.match(r"v[\d.]+", run(self._program, "version", "-o", "short"))[0]
        self.first = folder / NODES[0].name

    def write_all(self):
        self._phase(NODES[0], "certs", "all")
        for name in ("super-admin", "controller-manager", "scheduler"):
            self._phase(NODES[0], "kubeconfig", name, f"--kubeconfig-dir={self.first}")
        self._phase(NODES[0], "control-plane", "all", "--dry-run")
        for node in NODES[1:]:
            certificates = self._folder / node.name / "pki/etcd"
            certificates.mkdir(parents=True)
            for name in ("ca.crt", "ca.key"):
                shutil.copy(self.first / "pki/etcd" / name, certificates)
            self._phase(node, "certs", "etcd-server")
            self._phase(node, "certs", "etcd-peer")
        for node in NODES:
            self.write_etcd(node, state="new")

    def write_etcd(self, node, *, state):
        self._phase(node, "etcd", "local", "--dry-run", state=state)

    def read_manifest(self, node, name):
        """Return the command and the variables of a static pod."""
        text = (self._folder / node.name / f"manifests/{name}.yaml").read_text()
        (container,) = yaml.safe_load(text.replace("/etc/kubernetes", str(self.first)))["spec"]["containers"]
        return container["command"], {each["name"]: each["value"] for each in container.get("env", ())}

    def _phase(self, node, *words, state="new"):
        """With --dry-run, kubeadm writes the manifests into a folder of our choice."""
        folder = self._folder / node.name
        (folder / "manifests").mkdir(parents=True, exist_ok=True)
        config = folder / "kubeadm.yaml"
        documents = [{"apiVersion": "kubeadm.k8s.io/v1beta4", **each} for each in self._configure(node, folder, state)]
        config.write_text("\n---\n".join(map(json.dumps, documents)))
        run(self._program, "init", "phase", *words, f"--config={config}", KUBEADM_INIT_DRYRUN_DIR=f"{folder}/manifests")

    def _configure(self, node, folder, state):
        yield {
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": node.address},
            # Without this, kubeadm looks for the machine's container engine.
            "nodeRegistration": {"name": node.name, "criSocket": f"unix://{folder}/no-engine"},
        }
        etcd = _arguments(
            initial_cluster=INITIAL_CLUSTER,
            initial_cluster_state=state,
            listen_client_urls=node.client_url,
            listen_metrics_urls=node.metrics_url,
        )
        # Events expire and history is compacted within the run.
        api_server = _arguments(
            etcd_servers=",".join(each.client_url for each in NODES),
            etcd_compaction_interval="20s",
            event_ttl="30s",
            lease_reuse_duration_seconds="5",
        )
        faster = _arguments(kube_api_qps="100", kube_api_burst="200")
        variables = [{"name": "ETCD_BEHAVE_AS", "value": self._behave_as}]
        yield {
            "kind": "ClusterConfiguration",
            "kubernetesVersion": self.version,
            "certificatesDir": f"{folder}/pki",
            "etcd": {"local": {"dataDir": f"{folder}/data", "extraArgs": etcd, "extraEnvs": variables}},
            "apiServer": {"extraArgs": api_server},
            # It creates this directory, by default in /usr.
            "controllerManager": {"extraArgs": [*faster, *_arguments(flex_volume_plugin_dir=f"{folder}/plugins")]},
            "scheduler": {"extraArgs": faster},
        }
