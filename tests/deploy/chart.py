"""Operates a release of the chart, with the files and commands of docs/deploy/helm.md."""

import json
import shlex

from tests.deploy.image import IMAGE
from tests.deploy.statefulset import StatefulSet
from tests.support.hosts.helm import need_helm
from tests.support.manual.page_blocks import shell_blocks
from tests.support.patience import wait_until
from tests.support.reference import REPOSITORY

PAGE = "docs/deploy/helm.md"
ISSUE_CERTIFICATE, REPLACE_CERTIFICATE = shell_blocks(PAGE, "TLS")
PASSWORD = "two words: $5"
# The node is alone, is small, and has no registry.
ON_THIS_NODE = {"placement": {"spreadBy": ""}, "resources": {"cpu": "250m"}, "image": {"pullPolicy": "Never"}}


class Release(StatefulSet):
    def __init__(self, node, namespace):
        super().__init__(node, namespace)
        (self._folder / "contrib").symlink_to(REPOSITORY / "contrib")
        (self._folder / "helm").symlink_to(need_helm())
        self.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")

    def shell(self, script):
        return super().shell(f"cd {shlex.quote(str(self._folder))}; PATH=$PWD:$PATH IMAGE={IMAGE}\n{script}")

    def follow(self, chapter):
        for block in shell_blocks(PAGE, chapter):
            self.run_script(block)

    def write_values(self, values):
        (self._folder / "etcd.yaml").write_text(json.dumps(ON_THIS_NODE | values))

    def issue_certificate(self, namespace):
        """Replace the files of the certificate, and return its serial number."""
        self.shell(f"exec 2>&1; NAMESPACE={namespace}\n{ISSUE_CERTIFICATE}")
        self.shell("openssl verify -x509_strict -CAfile ca.crt tls.crt")
        return self.shell("openssl x509 -in tls.crt -noout -serial")

    def prepare_secrets(self):
        """Write the files for the Secrets. The writer gets the CA and the password."""
        self.issue_certificate(self.namespace)
        (self._folder / "password").write_text(f"{PASSWORD}\n")
        self.scheme = "https"
        self.client_environment = {
            "CA": (self._folder / "ca.crt").read_text(),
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

    def ctl_in_pod(self, *arguments, pod="etcd-0"):
        return self.kubectl("exec", pod, "--", "etcdctl", "--dial-timeout=1m", "--command-timeout=1m", *arguments)

    def wait_logged(self, pod, text):
        script = f"exec 2>&1; kubectl logs {pod} && kubectl logs --previous {pod} || true"
        wait_until(lambda: text in self.shell(script), lambda: self.shell(script), pause_seconds=5)

    def ask_peer_port(self, pod):
        """Return whether the port answers the holder of the last issued certificate."""
        address = self.kubectl("get", "pod", pod, "--output=jsonpath={.status.podIP}")
        pair = ("--cert", self._folder / "tls.crt", "--key", self._folder / "tls.key")
        return self._node.succeeds("curl", "-fk", *pair, f"https://{address}:2380/version")

    def read_serials(self):
        """Return the serial numbers of the certificates on all client and peer ports."""
        script = """
            for address in $(kubectl get pods -l app=etcd --output=jsonpath={.items[*].status.podIP}); do
              for port in 2379 2380; do
                openssl s_client -connect $address:$port </dev/null 2>&1 | openssl x509 -noout -serial
              done
            done
        """
        return set(self.shell(script).split())
