"""Three instances of the README's service, word for word, meet bad jobs, outages, a full store and rolling restarts.

No instance ends by itself, no job is finished twice, and no sound job fails. `make step ARGS=client-campaign` has 20
rolling restarts, and outages that are longer than a job's lease.
"""

import re
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from itertools import count
from pathlib import Path
from typing import Final

import pytest

from etcdkit import Client, EtcdError
from etcdkit.client.queues.format import JOB_NAME, decode, name_of
from etcdkit.testing import EtcdCluster
from tests.e2e.client.campaigns import HAS_ALL_SETTINGS, IS_LONG, find_executable, find_leader, surely
from tests.support.faults.alarms import raise_space_alarm
from tests.support.harness import clean_environment
from tests.support.manual.readme import example
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = [pytest.mark.slow(order=4), pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")]

ROLLING_RESTARTS: Final = 20 if HAS_ALL_SETTINGS else 1
FAULT_SECONDS: Final = 12.0 if IS_LONG else 2.0
PUT_PAUSE_SECONDS: Final = 0.05
# The service prints `job.text`, which raises for it.
BAD_JOB: Final = b"\xff"


class Instances:
    def __init__(self, cluster, folder):
        self._environment = clean_environment({"ETCDCTL_ENDPOINTS": ",".join(cluster.endpoints)})
        self.log = folder / "instances.log"
        self.processes = [self._start() for _ in range(3)]

    def _start(self):
        with self.log.open("a") as log:
            command = [sys.executable, "-uc", example("A service")]
            return subprocess.Popen(command, env=self._environment, stdout=log, stderr=log)

    def wait_ready(self):
        """An instance is ready when it waits for SIGTERM. Fail if one has ended."""

        def catches_sigterm(process):
            caught = re.search(r"SigCgt:\s*(\w+)", Path(f"/proc/{process.pid}/status").read_text())[1]
            return int(caught, 16) >> (signal.SIGTERM - 1) & 1

        for process in self.processes:
            assert process.poll() is None, self.log.read_text()
            wait_until(lambda process=process: catches_sigterm(process), self.log.read_text, needs=process)

    def restart_each(self):
        for place, process in enumerate(self.processes):
            process.terminate()
            assert process.wait(PATIENCE_SECONDS) == 0, self.log.read_text()
            self.processes[place] = self._start()
            self.wait_ready()

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()


def put_jobs(client, stopping):
    for number in count():
        if stopping.wait(PUT_PAUSE_SECONDS):
            return
        with suppress(EtcdError):
            client.queue("jobs").put("sound", id=str(number))


def read_history(client):
    """Return the jobs that were added, and those that left the queue together with a report."""
    jobs, removed, reports = {}, {}, []
    with client.watch(prefix="", since=1) as events:
        for kv, is_delete, _ in events:
            if kv.key == b"end":
                return set(jobs.values()), Counter(removed[revision] for revision in reports)
            if kv.key == b"last-report":
                reports.append(kv.mod_revision)
            elif JOB_NAME.fullmatch(name_of(kv.key)) and not kv.key.startswith(b"jobs/taken/"):
                if is_delete:
                    removed[kv.mod_revision] = jobs[kv.key]
                else:
                    header, _ = decode(kv.key, kv.value)
                    jobs[kv.key] = header.id or header.due


def trouble(fault, cluster, client):
    if fault == "full store":
        surely(lambda: raise_space_alarm(client))
        time.sleep(FAULT_SECONDS)
        surely(client.maintenance.disarm)
        return
    harm, whom = fault.split()
    members = cluster.members if whom == "all" else [surely(lambda: find_leader(cluster, client))]
    for member in members:
        getattr(member, harm)()
    time.sleep(FAULT_SECONDS)
    with ThreadPoolExecutor() as threads:  # a start waits for a quorum
        list(threads.map(lambda member: getattr(member, {"kill": "start", "pause": "resume"}[harm])(), members))


def wait_for_work(client, instances):
    before = surely(lambda: client.put("probe", ""))
    instances.wait_ready()
    wait_until(
        lambda: (report := client.get("last-report")) and report.mod_revision > before,
        instances.log.read_text,
        ignoring=EtcdError,
    )


@pytest.mark.parametrize("program", ["ours", *(["3.5.37", "3.7.5"] if HAS_ALL_SETTINGS else [])])
@pytest.mark.timeout(1800)
def test_the_service_of_the_readme_keeps_running(program, tmp_path):
    stopping, threads = threading.Event(), ThreadPoolExecutor()
    with threads, EtcdCluster(executable=find_executable(program)) as cluster, Client(cluster.endpoints) as client:
        queue, history = client.queue("jobs"), threads.submit(read_history, client)
        with closing(Instances(cluster, tmp_path)) as instances:
            try:
                writer = threads.submit(put_jobs, client, stopping)
                wait_for_work(client, instances)
                for fault in ("kill leader", "full store", "pause leader", "kill all"):
                    surely(lambda fault=fault: queue.put(BAD_JOB, id=f"bad {fault}"))
                    trouble(fault, cluster, client)
                    wait_for_work(client, instances)
                for _ in range(ROLLING_RESTARTS):
                    instances.restart_each()
            finally:
                stopping.set()
            writer.result()
            last = surely(lambda: client.put("probe", ""))

            def has_older_sound_job():
                pages = (client.scan(f"jobs/{folder}/") for folder in ("jobs", "delayed"))
                return any(kv.mod_revision < last and kv.value.endswith(b"\nsound") for page in pages for kv in page)

            wait_until(lambda: not has_older_sound_job(), instances.log.read_text, ignoring=EtcdError)
            surely(queue.pause)
            wait_until(lambda: not queue.stats().running, ignoring=EtcdError)
            instances.wait_ready()
        left = [job for state in ("waiting", "delayed") for job in queue.jobs(state)]
        failed = list(queue.failed())
        surely(lambda: client.put("end", ""))
        added, finished = history.result(PATIENCE_SECONDS)
    print(f"{len(added)} jobs, {finished.total()} finished, {len(left)} left, {len(failed)} failed")
    assert set(finished.values()) == {1} and {job.value for job in failed} <= {BAD_JOB}
    assert added - set(finished) == {job.id or round(job.due.timestamp() * 1e6) for job in left + failed}
    assert any(isinstance(job, int) for job in finished), "no job of the schedule was finished"
    assert "UnicodeDecodeError" in instances.log.read_text()
