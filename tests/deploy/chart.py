"""Operates a release of the chart, with the files and commands of docs/deploy/helm.md."""

from __future__ import annotations

import json
import shlex

from tests.certificates import Authority
from tests.clients.helm import need_helm
from tests.deploy.image import IMAGE
from tests.deploy.statefulset import StatefulSet
from tests.e2e.page_blocks import read_blocks, shell_blocks
from tests.reference import REPOSITORY

PAGE = "docs/deploy/helm.md"
PASSWORD = "two words: $5"
# The node is alone, is small, and has no registry.
ON_THIS_NODE = {"placement": {"spreadBy": ""}, "resources": {"cpu": "250m"}, "image": {"pullPolicy": "Never"}}


class Release(StatefulSet):
    def __init__(self, node, namespace):
        super().__init__(node, namespace)
        (self._folder / "contrib").symlink_to(REPOSITORY / "contrib")
        (self._folder / "helm").symlink_to(need_helm())
        self.authority = Authority(self._folder, "ca")
        self.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")

    def shell(self, script):
        return super().shell(f"cd {shlex.quote(str(self._folder))}; PATH=$PWD:$PATH IMAGE={IMAGE}\n{script}")

    def follow(self, chapter):
        for block in shell_blocks(PAGE, chapter):
            self.run_script(block)

    def write_values(self, values):
        (self._folder / "etcd.yaml").write_text(json.dumps(ON_THIS_NODE | values))

    def issue_certificate(self):
        (names,) = (block.text for block in read_blocks() if block.place == f"text {PAGE}: TLS")
        return self.authority.issue("tls", hosts=names.replace("NAMESPACE", self.namespace).split(), days=(-1, 60))

    def prepare_secrets(self):
        """Write the files for the Secrets. The writer gets the CA and the password."""
        self.issue_certificate()
        (self._folder / "password").write_text(f"{PASSWORD}\n")
        self.scheme = "https"
        self.client_environment = {
            "CA": self.authority.cert.read_text(),
            "ETCDCTL_CACERT": "/tmp/ca.crt",
            "ETCDCTL_USER": "root",
            "ETCDCTL_PASSWORD": PASSWORD,
        }

    def create_claim(self, name):
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
        self.shell(f"kubectl create --filename=- <<<'{json.dumps(claim)}'")

    def upgrade(self, setting):
        self.shell(f"helm upgrade etcd contrib/helm --reuse-values --set {setting} 2>&1")

    def ask_peer_port(self, pod, pair):
        """Return whether the port answers the holder of this certificate."""
        address = self.kubectl("get", "pod", pod, "--output=jsonpath={.status.podIP}")
        return self._node.succeeds(
            "curl", "-fk", "--cert", pair.cert, "--key", pair.key, f"https://{address}:2380/version"
        )

    def read_serials(self):
        """Return the serial numbers of the certificates on all client and peer ports."""
        script = """
            for address in $(kubectl get pods -l app=etcd --output=jsonpath={.items[*].status.podIP}); do
              for port in 2379 2380; do
                openssl s_client -connect $address:$port </dev/null 2>&1 | openssl x509 -noout -serial
              done
            done
        """
        return {int(line.removeprefix("serial="), 16) for line in self.shell(script).split()}
