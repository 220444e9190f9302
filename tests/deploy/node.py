"""A Kubernetes cluster of one node in a sandbox: control plane, kubelet, containerd, kube-proxy, and DNS with a cache.

`python -m tests.deploy.node` runs one for a trial, with the image and some volumes.
"""

import json
import resource
import secrets
import signal
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.deploy.host import BUILD, provide
from tests.deploy.image import build_image, build_pause_image
from tests.deploy.sandbox import sandbox
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

ADDRESS, POD_NETWORK, SERVICE_NETWORK = "10.50.0.1", "10.50.0.0/24", "10.51.0.0/24"
API_ADDRESS = "10.51.0.1"  # of the Service `kubernetes`
KUBECONFIG = "--kubeconfig=.kube/config"
VOLUMES = 32
# In a container, a process may not lower this.
OOM_SCORE = int(Path("/proc/self/oom_score_adj").read_text())

NETWORK = {
    "cniVersion": "0.4.0",
    "name": "node",
    "type": "bridge",
    "isDefaultGateway": True,
    "hairpinMode": True,
    "ipam": {"type": "host-local", "subnet": POD_NETWORK},
}
CONTAINERD = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
cni.bin_dir = "/usr/lib/cni"
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "localhost/pause:1"
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [ADDRESS],
    "clusterDomain": "cluster.local",
    "evictionHard": {"nodefs.available": "100Mi"},
    "failSwapOn": False,
    "imageGCHighThresholdPercent": 100,
    "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1],
    "oomScoreAdj": OOM_SCORE,
    "volumePluginDir": "/var/lib/plugins",
}
COREFILE = """
cluster.local {
  cache 30
  kubernetes {
    kubeconfig .kube/config node
    ttl 30
  }
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
"""


def write(box, path, text):
    box.run("install", "-D", "/dev/stdin", path, input=text)


def start_runtime(box, images):
    # Without a fixed hardware address, a bridge changes its own when a pod comes or goes.
    commands = f"""
        link add cni0 address 02:00:0a:32:00:01 up type bridge
        address add {ADDRESS}/24 dev cni0
        route add {SERVICE_NETWORK} dev cni0
    """
    box.run("ip", "-batch", "-", input=commands)
    write(box, "/etc/cni/net.d/00-node.conf", json.dumps(NETWORK))
    write(box, "/etc/containerd/config.toml", CONTAINERD)
    containerd = box.start("containerd")
    wait_until(lambda: box.succeeds("ctr", "version"), needs=containerd)
    for archive in images:
        box.run("ctr", "--namespace=k8s.io", "images", "import", archive)


def start_control_plane(box):
    token = secrets.token_hex()
    write(box, "users.csv", f"{token},tester,tester,system:masters\n")
    script = f"""
        openssl req -x509 -noenc -keyout node.key -out node.crt -subj /CN=node \\
            -addext subjectAltName=IP:{ADDRESS},IP:{API_ADDRESS} 2>&1
        kubectl config set-cluster node --server=https://{ADDRESS}:6443 --certificate-authority=node.crt
        kubectl config set-credentials tester --token={token}
        kubectl config set-context node --cluster=node --user=tester
        kubectl config use-context node
    """
    box.run("sh", "-ec", script)
    box.start(reference_binary("etcd"), "--unsafe-no-fsync")
    flags = f"""
        --advertise-address={ADDRESS} --service-cluster-ip-range={SERVICE_NETWORK} --etcd-servers=http://localhost:2379
        --tls-cert-file=node.crt --tls-private-key-file=node.key --token-auth-file=users.csv --authorization-mode=RBAC
        --service-account-issuer=node --service-account-key-file=node.key --service-account-signing-key-file=node.key
    """
    server = box.start("kube-apiserver", *flags.split())
    wait_until(lambda: box.succeeds("kubectl", "get", "--raw=/readyz"), needs=server, pause_seconds=2)
    alone = (KUBECONFIG, "--leader-elect=false", "--secure-port=0")
    box.start("kube-scheduler", *alone)
    box.start("kube-controller-manager", *alone, "--root-ca-file=node.crt", "--flex-volume-plugin-dir=/var/lib/plugins")


def add_volumes(box):
    """Each is used once. They are of the type `local`, because a kubelet does not apply fsGroup to a `hostPath`."""
    on_any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    volumes = []
    for name in (f"volume-{number}" for number in range(VOLUMES)):
        (box.folder / name).mkdir(mode=0o755)
        spec = {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "10Gi"},
            "local": {"path": str(box.folder / name)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [on_any_node]}},
        }
        volumes.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec})
    box.run("kubectl", "create", "--filename=-", input="\n".join(map(json.dumps, volumes)))


@contextmanager
def running_node(logs):
    provide("node")
    image = build_image()
    print(f"the node's logs: {logs}")
    with sandbox(logs) as box:
        start_runtime(box, [image, build_pause_image(box.folder / "pause.tar")])
        start_control_plane(box)
        write(box, "kubelet.json", json.dumps(KUBELET))
        kubelet = box.start("kubelet", KUBECONFIG, "--config=kubelet.json", f"--node-ip={ADDRESS}")
        box.start(
            "kube-proxy", KUBECONFIG, "--masquerade-all", "--conntrack-max-per-core=0", f"--oom-score-adj={OOM_SCORE}"
        )
        write(box, "Corefile", COREFILE)
        box.start("coredns")
        add_volumes(box)
        is_ready = ("kubectl", "wait", "node/sandbox", "--for=condition=Ready")
        wait_until(lambda: box.succeeds(*is_ready), needs=kubelet, pause_seconds=2)
        yield box


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), running_node(BUILD) as node:
        print(f"try: {node.enter} kubectl get nodes\nCtrl-C removes the node", flush=True)
        signal.pause()
