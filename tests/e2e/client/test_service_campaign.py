"""Three instances of a service, while they and the members are killed, paused and cut off.

    schedule   no due time becomes two jobs, and none is missed while an instance reaches a quorum
    queue      each job is finished exactly once
    election   no write of a deposed leader is accepted

`make step ARGS=client-campaign` runs it for 200 due times.
"""

import json
import random
import signal
import subprocess
import sys
import time
from bisect import bisect_left
from contextlib import closing, suppress
from itertools import count, cycle, pairwise
from pathlib import Path
from typing import Final

import pytest

from etcdkit import Client, EtcdError, put
from etcdkit.testing import EtcdCluster
from tests.e2e.client.campaigns import HAS_ALL_SETTINGS, IS_LONG, find_executable, find_leader, surely
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

DUE_TIMES: Final = 200 if IS_LONG else 30
PERIOD_SECONDS: Final = 0.5
FAULT_SECONDS: Final = 3.0
# An instance reaches a quorum at a due time if, for a second before and after it, no two answers are further apart.
ANSWER_GAP_SECONDS_MAX: Final = 0.25


class Instances:
    """The first one knows all members. Each of the others knows one, and is cut off with it."""

    def __init__(self, cluster, folder):
        self._endpoints = [",".join(cluster.endpoints), *cluster.endpoints[1:]]
        self._folder, self._numbers = folder, count()
        self.processes = [self._start(endpoints) for endpoints in self._endpoints]

    def _start(self, endpoints):
        command = [sys.executable, Path(__file__).with_name("service_instance.py"), endpoints, str(PERIOD_SECONDS)]
        with (self._folder / f"{next(self._numbers)}.out").open("w") as output:
            return subprocess.Popen(command, stdout=output)

    def restart(self, process):
        place = self.processes.index(process)
        process.wait()
        self.processes[place] = self._start(self._endpoints[place])

    def outputs(self):
        return [path.read_text().split("\n")[:-1] for path in self._folder.glob("*.out")]

    def count_refusals(self):
        return sum(lines.count("refused") for lines in self.outputs())

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()


def find_leading_instance(instances, client):
    """Return the leader once it has written: until then, it may not know that it leads."""

    def find():
        written, leader = surely(lambda: client.get("led")), surely(client.election("leader").leader)
        if not (written and leader and int(written.text) == leader.create_revision):
            return None
        return next((each for each in instances.processes if leader.text == str(each.pid)), None)

    return wait_until(find, "an instance leads")


def trouble(fault, cluster, instances, client, rng):
    if fault == "pause instance":
        refusals, process = instances.count_refusals(), find_leading_instance(instances, client)
        process.send_signal(signal.SIGSTOP)
        wait_until(lambda: find_leading_instance(instances, client) is not process, "another instance leads")
        process.send_signal(signal.SIGCONT)
        wait_until(lambda: instances.count_refusals() > refusals, "the deposed leader has tried to write")
    elif fault == "kill instance":
        process = rng.choice(instances.processes)
        process.kill()
        instances.restart(process)
    else:
        leader = surely(lambda: find_leader(cluster, client))
        members = rng.sample(cluster.members, 2) if fault == "cut quorum" else [rng.choice([leader, *cluster.members])]
        harm = fault.split()[0]
        for member in members:
            getattr(member, harm)()
        time.sleep(FAULT_SECONDS)
        for member in members:
            getattr(member, {"kill": "start", "pause": "resume", "cut": "heal"}[harm])()
    time.sleep(FAULT_SECONDS if IS_LONG else 0.0)


def wait_for_next_job(client):
    """Wait until a job is finished that is not due yet."""
    now = time.time()

    def is_finished():
        return any(float(kv.name.removeprefix("finished/")) > now for kv in client.scan("finished/"))

    wait_until(is_finished, "the schedule goes on", ignoring=EtcdError)


def read_puts(client, prefix):
    """Return all puts that the prefix has ever had."""
    last = surely(lambda: client.put(f"{prefix}~", ""))
    puts = []
    with client.watch(prefix=prefix, since=1) as events:
        while (event := events.read(PATIENCE_SECONDS)).kv.mod_revision < last:
            if not (event.is_delete or event.kv.name.endswith("~")):
                puts.append(event.kv)
    return puts


def reaches_quorum(answers, due):
    first, last = bisect_left(answers, due - 1) - 1, bisect_left(answers, due + 1)
    near = answers[first : last + 1]
    return first >= 0 and last < len(answers) and all(b - a < ANSWER_GAP_SECONDS_MAX for a, b in pairwise(near))


@pytest.mark.parametrize("program", ["ours", *(["3.5.37", "3.7.5"] if HAS_ALL_SETTINGS else [])])
@pytest.mark.timeout(900)
def test_each_due_time_is_finished_once_while_instances_and_members_fail(program, tmp_path):
    faults = ["pause instance", "kill member", "kill instance", "cut quorum", "pause member", "cut member"]
    rng, fault_count = random.Random(DUE_TIMES), 0
    with EtcdCluster(executable=find_executable(program)) as cluster, Client(cluster.endpoints) as client:
        with closing(Instances(cluster, tmp_path)) as instances:
            wait_until(lambda: all(instances.outputs()), "all instances run")
            wait_for_next_job(client)
            began_at = time.time()
            for fault_count, fault in enumerate(cycle(faults), 1):
                trouble(fault, cluster, instances, client, rng)
                if fault_count >= len(faults) and time.time() > began_at + (DUE_TIMES + 1) * PERIOD_SECONDS:
                    break
            for _ in range(3):
                wait_for_next_job(client)
            assert all(process.poll() is None for process in instances.processes)
        queue = client.queue("jobs", attempts=1_000)
        while surely(queue.count):
            with suppress(EtcdError, TimeoutError), queue.take(timeout=1) as job:
                job.finish(put(f"finished/{job.due.timestamp()}", ""))

        added = [json.loads(kv.value)["due"] / 1e6 for kv in read_puts(client, "jobs/jobs/") if kv.name.endswith("+")]
        finished = [float(kv.name.removeprefix("finished/")) for kv in read_puts(client, "finished/")]
        terms = [int(kv.text) for kv in read_puts(client, "led")]
    assert sorted(finished) == added == sorted(set(added))
    assert terms == sorted(terms) and len(set(terms)) > 1
    answers = [[float(line.split()[1]) for line in lines if line != "refused"] for lines in instances.outputs()]
    times = [added[0] + n * PERIOD_SECONDS for n in range(round((added[-1] - added[0]) / PERIOD_SECONDS) + 1)]
    reachable = {due for due in times if any(reaches_quorum(each, due) for each in answers)}
    print(f"{fault_count} faults, {len(times)} due times, {len(reachable)} with a quorum, {len(added)} jobs,", end=" ")
    print(f"{len(set(terms))} leaders, {instances.count_refusals()} refused writes")
    assert len(times) >= DUE_TIMES and not reachable - set(added)
    assert len(reachable) > DUE_TIMES / 4 or not IS_LONG
