"""What happens to the control plane, step by step. After each step, all acknowledged objects must be there."""

import base64
import json
import random
import re
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from tests.kubernetes.api import Journal, wait_for
from tests.kubernetes.kubeadm import INITIAL_CLUSTER, NODES, run
from tests.kubernetes.request_load import RequestLoad
from tests.kubernetes.usage import Usage, read_usage

NAMESPACES, WORKERS, DEPLOYMENTS, REPLICAS, EVENTS = 8, 16, 8, 16, 300
# Kind, count, and the least and most bytes of a value.
OBJECTS = (("configmaps", 1000, 200, 6000), ("secrets", 24, 100_000, 700_000))
EVENTS_PATH = "/api/v1/namespaces/default/events"
# gRPC backs off while a member is down, so the API server does not use it again at once.
RECONNECT_SECONDS = 3
STEADY_PER_SECOND = 40
# The interval of compactions, so that each run has one in this phase.
STEADY_SECONDS = 20
BUMP = 1_000_000_000


def in_parallel(work, count):
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(work, range(count)))


def random_text(seed, least, most):
    rng = random.Random(seed)
    return base64.b64encode(rng.randbytes(rng.randint(least, most) * 3 // 4)).decode()


class Scenario:
    def __init__(self, plane):
        self._plane, self._api = plane, plane.api
        self._began = time.monotonic()
        self._journal = None
        self._objects = []  # as the API server has acknowledged them
        self.figures = {}

    def run(self, *, move_to=None, only_load=False, only_failover=False):
        """With `move_to`, the members change to those programs after the load, and back after the faults."""
        plane, first = self._plane, self._plane.etcd
        self._step("members and control plane are ready", self._start)
        self._step("objects are created, and pods are scheduled", self._fill)
        self._step("objects were updated at a steady pace", self._update_steadily)
        self._check_cache_use()
        if only_load:
            self._journal.close()
            return
        if move_to:
            self._step("all members have moved over", self._move, move_to, False)
        self._step("each member was restarted under load", self._restart_members)
        self._step("the leader was killed under load, and is back", self._kill_leader)
        if only_failover:
            self._journal.close()
            return
        self._step("the leader was replaced by a new member", self._replace_leader)
        self._step("a namespace is deleted, events have expired, history is compacted", self._clean_up)
        self._step("the members are defragmented, and have the same hash", self._defragment)
        if move_to:
            self._step("all members have moved back", self._move, first, True)
        self._journal.close()
        self._measure("whole", Usage())
        self.figures["longest_write_seconds"] = round(self._journal.longest_seconds, 1)
        self._restore()
        self._say(f"a snapshot is restored: {self._check_objects()} objects are unchanged")
        self.figures.update(retries=self._api.retries.total(), controller_restarts=plane.controller_restarts)

    def _step(self, text, work, *arguments):
        work(*arguments)
        self._plane.keep_controllers_running()
        self._journal.check()
        self._check_objects()
        self._say(text)

    def _say(self, text):
        print(f"{time.monotonic() - self._began:4.0f} s  {text}", flush=True)

    def _check_objects(self):
        def content(objects):
            return {each["metadata"]["uid"]: (each["metadata"]["resourceVersion"], each["data"]) for each in objects}

        expected = content([*self._objects, *self._journal.written])
        found = content(
            each for kind, *_ in OBJECTS for each in self._api.list(f"/api/v1/{kind}", labelSelector="test")
        )
        lost = [uid for uid in expected if found.get(uid) != expected[uid]]
        assert not lost, f"{len(lost)} of {len(expected)} objects are lost or changed"
        return len(expected)

    def _measure(self, phase, before):
        self.figures.update(read_usage(self._plane).figures_since(before, phase))

    def _check_cache_use(self):
        text = self._api.read_metrics()
        # The API server does this only if it trusts the version of etcd, and gets progress notifications.
        assert re.search(r'consistent_read_total{fallback="false".*success="true"} [1-9]', text), (
            "no list used the cache"
        )

    def _wait_for_controllers(self, what, condition):
        wait_for(lambda: self._plane.keep_controllers_running() or condition(), what, pause_seconds=1)

    def _start(self):
        self._plane.start_members(*NODES)
        self._plane.wait_for_members()
        self._plane.start_api_server()
        wait_for(lambda: self._api.send("GET", "/api/v1/namespaces/default")[0] == 200, "the default namespace")
        self._measure("start", Usage())
        self._journal = Journal(self._api)

    def _fill(self):
        before = read_usage(self._plane)
        create = self._api.create
        room = {"cpu": "32", "memory": "64Gi", "pods": "110"}
        in_parallel(lambda at: create("/api/v1/namespaces", f"space{at}"), NAMESPACES)
        in_parallel(lambda at: create("/api/v1/nodes", f"worker{at}", status={"allocatable": room}), WORKERS)
        in_parallel(self._create_deployment, DEPLOYMENTS)
        for kind, count, *sizes in OBJECTS:

            def create_object(at, kind=kind, sizes=sizes):
                path = f"/api/v1/namespaces/space{at % NAMESPACES}/{kind}"
                return create(path, f"object{at}", data={"value": random_text(at, *sizes)})

            self._objects += in_parallel(create_object, count)
        about = {"namespace": "default", "name": "something"}
        in_parallel(lambda at: create(EVENTS_PATH, f"event{at}", involvedObject=about), EVENTS)

        def are_scheduled():
            return len(self._api.list("/api/v1/pods", fieldSelector="spec.nodeName!=")) == DEPLOYMENTS * REPLICAS

        self._wait_for_controllers("scheduled pods", are_scheduled)
        self._measure("burst", before)

    def _update_steadily(self):
        def update(at):
            time.sleep(max(0, began + at / STEADY_PER_SECOND - time.monotonic()))
            old = self._objects[at]
            path = "/api/v1/namespaces/{namespace}/configmaps/{name}".format_map(old["metadata"])
            # Without a resource version, so that a retry is no conflict.
            metadata = {field: old["metadata"][field] for field in ("name", "labels")}
            data = {**old["data"], "updated": "yes"}
            self._objects[at] = self._api.ask("PUT", path, {"metadata": metadata, "data": data})

        count = STEADY_PER_SECOND * STEADY_SECONDS
        self._journal.is_paused = True
        before, began = read_usage(self._plane), time.monotonic()
        in_parallel(update, count)
        self.figures["steady_updates_per_second"] = round(count / (time.monotonic() - began), 1)
        self._measure("steady", before)
        self._journal.is_paused = False

    def _create_deployment(self, at):
        labels = {"app": f"app{at}"}
        container = {"name": "app", "image": "none", "args": [random_text(at, 500, 2000)]}
        # The nodes have no kubelet: they are never ready, and nobody confirms the end of a pod.
        pod = {"containers": [container], "tolerations": [{"operator": "Exists"}], "terminationGracePeriodSeconds": 0}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": template}
        self._api.create(f"/apis/apps/v1/namespaces/space{at % NAMESPACES}/deployments", f"app{at}", spec=spec)

    def _move(self, programs, is_export):
        """Follow docs/deploy/kubernetes.md: one member at a time, the leader last."""
        plane, leader = self._plane, self._plane.find_leader()
        etcdutl, plane.etcd = plane.etcd / "etcdutl", programs
        for node in sorted(NODES, key=lambda node: node == leader):
            plane.stop(node.name, signal.SIGTERM)
            if is_export:
                data = plane.folder / node.name / "data"
                run(etcdutl, "export-data-dir", data.with_name("exported"), f"--data-dir={data}")
                data.rename(data.with_name("data.etcdkit"))
                data.with_name("exported").rename(data)
            plane.start_members(node)
            plane.wait_for_members()
            self._journal.check()
        self._check_hashes()

    def _restart_members(self):
        load = RequestLoad(self._api, "restarts")
        for node in NODES:
            self._restart(node, signal.SIGTERM)
        self.figures.update(load.close())

    def _kill_leader(self):
        load = RequestLoad(self._api, "kill")
        self._restart(self._plane.find_leader(), signal.SIGKILL)
        self.figures.update(load.close())

    def _restart(self, node, by):
        self._plane.stop(node.name, by)
        self._journal.check()
        self._plane.start_members(node)
        self._plane.wait_for_members()
        time.sleep(RECONNECT_SECONDS)

    def _replace_leader(self):
        """Its disk is lost. The new member begins as a learner, as with `kubeadm join`."""
        plane, node = self._plane, self._plane.find_leader()
        others = [each for each in NODES if each != node]

        def change(is_done, *words):
            """etcd refuses a change for some seconds after another, and an answer may be lost."""

            def attempt():
                member = plane.find_member(node, others)
                if is_done(member):
                    return True
                plane.etcdctl("member", *words, *([f"{member['ID']:x}"] if member else []), nodes=others)
                return False

            wait_for(attempt, f"member {words[0]}")

        plane.stop(node.name)
        shutil.rmtree(plane.folder / node.name / "data")
        change(lambda member: not member, "remove")
        change(lambda member: member, "add", node.name, "--learner", f"--peer-urls={node.peer_url}")
        plane.kubeadm.write_etcd(node, state="existing")
        plane.start_members(node)
        change(lambda member: not member.get("isLearner"), "promote")
        plane.wait_for_members()

    def _clean_up(self):
        api, plane, path = self._api, self._plane, "/api/v1/namespaces/space0"
        self._objects = [each for each in self._objects if each["metadata"]["namespace"] != "space0"]
        revision = int(api.ask("DELETE", path)["metadata"]["resourceVersion"])
        self._wait_for_controllers("the end of a namespace", lambda: api.send("GET", path)[0] == 404)
        wait_for(lambda: not api.list(EVENTS_PATH, labelSelector="test"), "expired events", pause_seconds=1)
        wait_for(
            lambda: plane.metric(NODES[0], "etcd_debugging_mvcc_compact_revision") > revision,
            "a compaction",
            pause_seconds=1,
        )

    def _defragment(self):
        for node in NODES:
            self._plane.etcdctl("defrag", nodes=[node])
        self._check_hashes()

    def _check_hashes(self):
        def read_hashes():
            revision = json.loads(self._plane.etcdctl("get", "key", "-w=json"))["header"]["revision"]
            answers = json.loads(self._plane.etcdctl("endpoint", "hashkv", f"--rev={revision}", "-w=json"))
            found = {(each["HashKV"].get("compact_revision"), each["HashKV"]["hash"]) for each in answers}
            return len(dict(found)) == 1 and found  # else a compaction came in between

        assert len(wait_for(read_hashes, "hashes of one revision")) == 1, "the members' hashes differ"
        assert not self._plane.etcdctl("alarm", "list").strip()

    def _restore(self):
        plane, api, snapshot = self._plane, self._api, self._plane.folder / "snapshot.db"
        plane.etcdctl("snapshot", "save", snapshot, nodes=NODES[:1])
        late = api.create(Journal.PATH, "late")["metadata"]["resourceVersion"]
        plane.stop_all()
        for node in NODES:
            data = plane.folder / node.name / "data"
            shutil.rmtree(data)
            member = (f"--name={node.name}", f"--initial-advertise-peer-urls={node.peer_url}", f"--data-dir={data}")
            cluster = (f"--initial-cluster={INITIAL_CLUSTER}", f"--bump-revision={BUMP}", "--mark-compacted")
            run(plane.etcd / "etcdutl", "snapshot", "restore", snapshot, *member, *cluster)
        plane.start_members(*NODES)
        plane.wait_for_members()
        plane.start_api_server()
        assert int(api.create(Journal.PATH, "late", data={"a": "b"})["metadata"]["resourceVersion"]) > BUMP
        status, _ = api.send("GET", f"{Journal.PATH}?resourceVersion={late}&resourceVersionMatch=Exact")
        assert status == 410, "clients that knew a later state must be told to list again"
