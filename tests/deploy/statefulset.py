"""Operates the StatefulSet in one namespace of a node, as contrib/kubernetes/README.md says, beside a writer."""

import json
import shutil
import time
from itertools import pairwise
from pathlib import Path

from tests.deploy.image import IMAGE
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

MANIFESTS = REPOSITORY / "contrib/kubernetes"
POD = "/spec/template/spec"
# Half of the manifest's limit, so that less writing exceeds it.
MEMORY_MIB = 512
# The node is alone, and has no registry.
PATCH = [
    {"op": "remove", "path": f"{POD}/affinity"},
    {"op": "add", "path": f"{POD}/containers/0/image", "value": IMAGE},
    {"op": "add", "path": f"{POD}/containers/0/imagePullPolicy", "value": "Never"},
]
LESS_MEMORY = [
    {"op": "replace", "path": f"{POD}/containers/0/resources/{kind}/memory", "value": f"{MEMORY_MIB}Mi"}
    for kind in ("requests", "limits")
]


def initial_cluster(size):
    return ",".join(f"etcd-{number}=http://etcd-{number}.etcd:2380" for number in range(size))


class StatefulSet:
    def __init__(self, node, namespace):
        self._node = node
        self._folder = node.folder / namespace
        self._writer = f"writer-{namespace}"  # it runs in the namespace `default`
        self.namespace = namespace
        self.size = 3
        self.scheme = "http"
        self.client_environment = {}
        self._forgotten = set()
        self._folder.mkdir()
        self.kubectl("create", "namespace", namespace)

    def kubectl(self, *arguments):
        return self._node.run("kubectl", f"--namespace={self.namespace}", *arguments)

    def apply(self, size=3):
        """Apply the shipped files. From now on, the namespace admits only pods of the `restricted` standard."""
        self.size = size
        self.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        file = shutil.copytree(MANIFESTS, self._folder / "shipped", dirs_exist_ok=True) / "statefulset.yaml"
        text = file.read_text().replace("replicas: 3", f"replicas: {size}")
        file.write_text(text.replace(initial_cluster(3), initial_cluster(size)))
        self._apply_patched("shipped", PATCH + LESS_MEMORY)

    def apply_released(self, release="0.5.0"):
        shutil.copy(Path(__file__).with_name(f"statefulset-{release}.yaml"), self._folder / "released.yaml")
        self._apply_patched("released.yaml", PATCH)

    def _apply_patched(self, resource, patch):
        overlay = {
            "resources": [resource],
            "patches": [{"target": {"kind": "StatefulSet"}, "patch": json.dumps(patch)}],
        }
        (self._folder / "kustomization.yaml").write_text(json.dumps(overlay))
        self.kubectl("apply", "--kustomize", self._folder)
        self.wait_ready()

    def wait_ready(self):
        """Fail as soon as a container has been restarted, for example after a kill for memory."""

        def are_ready():
            pods = json.loads(self.kubectl("get", "pods", "--selector=app=etcd", "--output=json"))["items"]
            containers = [each for pod in pods for each in pod["status"].get("containerStatuses", [])]
            assert not any(each["restartCount"] for each in containers), containers
            return len(pods) == sum(each["ready"] for each in containers) == self.size

        wait_until(are_ready, lambda: self.kubectl("describe", "pods"), pause_seconds=3)

    def shell(self, script):
        self._node.run("kubectl", "config", "set-context", "--current", f"--namespace={self.namespace}")
        return self._node.run("bash", "-ec", script)

    def run_script(self, script):
        self.shell(script)
        self.wait_ready()

    def replace_pods(self, *selection):
        """With several pods, kubectl's own wait can hang if one of them is replaced quickly."""
        self.kubectl("delete", "pods", *selection, "--wait=false")
        wait_until(lambda: not self.kubectl("get", "pods", "--output=jsonpath={..deletionTimestamp}"), pause_seconds=1)
        self.wait_ready()

    def start_writer(self, service):
        self.endpoint = f"{self.scheme}://{service}.{self.namespace}.svc:2379"
        program = Path(__file__).with_name("writer.py").read_text()
        options = (f"--image={IMAGE}", "--image-pull-policy=Never", "--restart=Never")
        options += tuple(f"--env={name}={value}" for name, value in self.client_environment.items())
        # Without a request, its own wait for a core would count as a stop of writes.
        cpu = {"op": "add", "path": "/spec/containers/0/resources", "value": {"requests": {"cpu": "500m"}}}
        options += ("--override-type=json", f"--overrides={json.dumps([cpu])}")
        self._on_writer("run", *options, "--", "python", "-c", program, self.endpoint)
        wait_until(self.read_acknowledged, ignoring=AssertionError, pause_seconds=3)

    def _on_writer(self, verb, *arguments):
        return self._node.run("kubectl", "--namespace=default", verb, self._writer, *arguments)

    def run_as_client(self, *command):
        return self._on_writer("exec", "--", *command)

    def ctl(self, *arguments, endpoint=None):
        timeouts = (f"--{kind}-timeout={PATIENCE_SECONDS}s" for kind in ("dial", "command"))
        return self.run_as_client("etcdctl", f"--endpoints={endpoint or self.endpoint}", *timeouts, *arguments)

    def read_members(self):
        return {each["name"]: each for each in json.loads(self.ctl("member", "list", "--write-out=json"))["members"]}

    def read_acknowledged(self):
        """Return the time of each key's acknowledgement."""
        lines = [line.split() for line in self._on_writer("logs").splitlines() if line.startswith("acknowledged")]
        return {key: float(moment) for _, key, moment in lines if key not in self._forgotten}

    def forget_writes(self, since, until):
        """A restore may have undone these."""
        self._forgotten |= {key for key, moment in self.read_acknowledged().items() if since < moment < until}

    def find_longest_stop(self, since):
        end = time.monotonic()
        moments = [moment for moment in self.read_acknowledged().values() if since < moment < end]
        return max(later - earlier for earlier, later in pairwise([since, *moments, end]))

    def check_writes(self):
        """Writes go on, and each member has all that were acknowledged."""
        now = time.monotonic()
        wait_until(lambda: max(self.read_acknowledged().values()) > now, pause_seconds=1)
        acknowledged, members = self.read_acknowledged(), self.read_members()
        assert sorted(members) == [f"etcd-{number}" for number in range(self.size)]
        for name, member in members.items():
            assert member["clientURLs"] == [f"{self.scheme}://{name}.etcd.{self.namespace}.svc:2379"]
            stored = self.ctl("get", "written/", "--prefix", "--keys-only", endpoint=member["clientURLs"][0])
            assert not acknowledged.keys() - stored.split(), name
        self.wait_ready()
        print(f"{len(acknowledged)} acknowledged writes are on {self.size} members")

    def remove(self, logs):
        shutil.copytree(self._node.folder / "var/log/pods", logs / "pods")
        self._node.run("kubectl", "--namespace=default", "delete", "pods", "--all", "--now")
        self.kubectl("delete", "namespace", self.namespace)
