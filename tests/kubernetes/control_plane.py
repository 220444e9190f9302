"""The processes of kubeadm's manifests, started as a kubelet would, but without containers."""

import json
import os
import re
import signal
import subprocess
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

from tests.kubernetes.api import Api, wait_for
from tests.kubernetes.kubeadm import CONTROLLERS, NODES, run
from tests.support.harness import clean_environment


def sum_metric(text, name):
    return sum(float(value) for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE))


class ControlPlane:
    """`etcd` is the folder of the programs with which members start."""

    def __init__(self, kubeadm, folder, *, kubernetes, etcd):
        self.kubeadm, self.folder, self.etcd = kubeadm, folder, etcd
        self.api = Api(kubeadm.first)
        self._kubernetes = kubernetes
        self._processes = {}
        self._ended_cpu_seconds = 0.0
        self.controller_restarts = 0
        self.limits = {}  # the memory limit of each member that has one

    def start_members(self, *nodes):
        for node in nodes:
            self._start(node.name, self.etcd, *self.kubeadm.read_manifest(node, "etcd"))

    def wait_for_members(self):
        """Wait for the probes of the manifest."""
        for node in NODES:
            for path in ("/readyz", "/livez"):
                self._wait_for(node.name, lambda node=node, path=path: self._get(node, path))

    def start_api_server(self):
        self._start_component("kube-apiserver")
        self._wait_for("kube-apiserver", lambda: self.api.send("GET", "/readyz")[0] == 200)

    def keep_controllers_running(self):
        """They end if they cannot renew their lease in time, and a kubelet starts them again."""
        for name in CONTROLLERS:
            if name not in self._processes or self._processes[name].poll() is not None:
                self.controller_restarts += name in self._processes
                self._start_component(name)

    def stop(self, name, by=signal.SIGKILL):
        process = self._processes.pop(name)
        if process.returncode is None:
            os.kill(process.pid, by)
            _, process.returncode, used = os.wait4(process.pid, 0)
            if name not in (*CONTROLLERS, "kube-apiserver"):
                self._ended_cpu_seconds += used.ru_utime + used.ru_stime

    def stop_all(self):
        for name in list(self._processes):
            self.stop(name)

    def cpu_seconds(self):
        """Return the CPU time of all members so far, with their child processes."""
        ticks = 0
        for node in NODES:
            fields = Path(f"/proc/{self._processes[node.name].pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(map(int, fields[11:15]))
        return self._ended_cpu_seconds + ticks / os.sysconf("SC_CLK_TCK")

    def metric(self, node, name):
        return sum_metric(self._get(node, "/metrics"), name)

    def find_leader(self):
        return wait_for(lambda: [node for node in NODES if self.metric(node, "etcd_server_is_leader")], "a leader")[0]

    def etcdctl(self, *words, nodes=NODES):
        pki = self.kubeadm.first / "pki/etcd"
        tls = (f"--cacert={pki}/ca.crt", f"--cert={pki}/healthcheck-client.crt", f"--key={pki}/healthcheck-client.key")
        endpoints = ",".join(node.client_url for node in nodes)
        limits = ("--command-timeout=2m", "--dial-timeout=30s")
        return run(self.etcd / "etcdctl", f"--endpoints={endpoints}", *tls, *limits, *words)

    def find_member(self, node, nodes):
        """Return the entry of a node in the list of members, or None."""
        members = json.loads(self.etcdctl("member", "list", "-w=json", nodes=nodes))["members"]
        return next((member for member in members if member["peerURLs"] == [node.peer_url]), None)

    def _start_component(self, name):
        self._start(name, self._kubernetes, *self.kubeadm.read_manifest(NODES[0], name))

    def _start(self, name, programs, command, variables):
        with (self.folder / f"{name}.log").open("ab") as log:
            words, environment = [programs / command[0], *command[1:]], clean_environment(variables)
            if limit := self.limits.get(name):
                words = [*limit.launcher, *words]
            self._processes[name] = subprocess.Popen(words, stdout=log, stderr=log, cwd=self.folder, env=environment)
            if limit:
                limit.follow(self._processes[name].pid)

    def _wait_for(self, name, probe):
        def is_ready():
            assert self._processes[name].poll() is None, f"{name} has ended: see {name}.log"
            return probe()

        wait_for(is_ready, name)

    def _get(self, node, path):
        with build_opener(ProxyHandler({})).open(node.metrics_url + path, timeout=30) as response:
            return response.read().decode()
