"""Random damage to the store of a stopped or running member: every answer is right, or the member exits with advice.

`make step ARGS=damage` runs 1,000 trials. A trial's number is its seed; ETCDKIT_DAMAGE_FIRST sets the first one. The
layout of pages depends on timing, so a failed trial keeps its directory. Requests use the JSON gateway, so nothing
retries them.
"""

import base64
import http.client
import json
import os
import random
import shutil
from collections import Counter
from contextlib import closing, suppress

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.storage.bolt.reader import BoltReader
from tests.e2e.damage import cut_off_unused_space
from tests.e2e.recovery.random_damage import (
    FIRST,
    damage_file,
    flip_bit,
    overwrite_sector,
    pick_page,
    shorten,
    swap_pages,
)
from tests.support.faults.repairs import GATE_OFF
from tests.support.harness import read_page, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.storage.stored import change_in_place

pytestmark = pytest.mark.slow(order=5)

TRIALS = int(os.environ.get("ETCDKIT_DAMAGE_TRIALS", "10"))
ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
COMPACTED = 8


class NoAnswer(Exception):
    """The member has failed. An error such as "user name not found" is an answer."""


def stream(member, path, **request):
    body = json.dumps(request, default=lambda data: base64.b64encode(data).decode())
    try:
        with closing(http.client.HTTPConnection(member.endpoint, timeout=PATIENCE_SECONDS)) as connection:
            connection.request("POST", f"/v3/{path}", body)
            response = connection.getresponse()
            for line in response:
                message = json.loads(line)
                if response.status >= 500 or (response.status == 200 and "error" in message):
                    raise NoAnswer(path, message)
                yield message.get("result", message)
    except (OSError, http.client.HTTPException, ValueError) as error:
        raise NoAnswer(path, error) from error
    raise NoAnswer(path, "the response has ended")


def call(member, path, **request):
    answer = next(stream(member, path, **request))
    return {**answer, "header": answer.get("header", {}).get("revision")}


def start(folder):
    flags = ["--bcrypt-cost=4", "--backend-batch-limit=1", GATE_OFF]
    member = start_etcd(folder, binary=ours_binary("etcd"), flags=flags, wait=False)

    def is_serving_or_gone():
        with suppress(OSError, http.client.HTTPException):
            return member.process.poll() is not None or read_page(f"{member.client_url}/health", timeout=5)[0] == 200

    wait_until(is_serving_or_gone, member.log_tail)
    return member


def data_file(folder):
    return max(folder.glob("*.etcd/member/snap/db"))


def write_round(member, number):
    rng = random.Random(number)
    puts = [
        {
            "key": b"key/%d" % key,
            "value": rng.randbytes(rng.choice([5, 60, 200] * 12 + [9000])),
            "lease": key % 2 * number,
        }
        for key in rng.sample(range(100), 12)
    ]
    return [
        call(member, "lease/grant", ID=number, TTL=100_000 + number),
        call(member, "auth/role/add", name=f"role{number}"),
        call(member, "auth/user/add", name=f"user{number}", options={"no_password": True}),
        call(member, "auth/user/grant", user="user1", role=f"role{number}"),
        call(member, "kv/txn", success=[{"request_put": {**put, "prev_kv": True}} for put in puts]),
        call(member, "kv/deleterange", key=puts[0]["key"], prev_kv=True),
    ]


# -- questions: each yields answers. They change nothing that another one sees.


def ask_keys(member):
    for revision in (0, 15, 30):
        yield call(member, "kv/range", revision=revision, **ALL_KEYS)


def ask_single_keys(member):
    for first in range(0, 100, 20):
        keys = [b"key/%d" % key for key in range(first, first + 20)]
        yield call(member, "kv/txn", success=[{"request_range": {"key": key}} for key in keys])


def ask_history(member):
    last = call(member, "maintenance/status")["header"]
    for message in stream(
        member, "watch", create_request={"start_revision": COMPACTED + 1, "prev_kv": True, **ALL_KEYS}
    ):
        for event in message.get("events", ()):
            yield event
            if event["kv"]["mod_revision"] == last:
                return


def ask_leases_and_users(member):
    yield sorted(lease["ID"] for lease in call(member, "lease/leases")["leases"])
    for number in (1, 10, 20):
        lease = call(member, "lease/timetolive", ID=number, keys=True)
        yield lease.get("grantedTTL"), sorted(lease.get("keys", ()))
        yield call(member, "auth/user/get", name=f"user{number}")
    yield call(member, "auth/user/list")
    yield call(member, "auth/role/list")


def ask_hash(member):
    yield call(member, "maintenance/hashkv")


def ask_after_defragmentation(member):
    with suppress(NoAnswer):  # it may fail alone, if all records are intact
        call(member, "maintenance/defragment")
    yield from ask_hash(member)


def ask_backup(member):
    path = member.log_path.with_name("backup.db")
    with path.open("wb") as file:
        for message in stream(member, "maintenance/snapshot"):
            if file.write(base64.b64decode(message["blob"])) == 32:
                break
    with BoltReader(path) as reader:
        for bucket in (b"key", b"lease", b"authUsers", b"authRoles"):
            yield [item for items in reader.iterate(bucket) for item in items]


def ask_after_writes(member):
    """This one is asked last."""
    yield write_round(member, 22)
    yield call(member, "kv/compaction", revision=15, physical=True)
    yield from ask_hash(member)


QUESTIONS = [ask_keys, ask_single_keys, ask_history, ask_leases_and_users, ask_hash, ask_after_defragmentation]


# -- damage: each changes the content of the file, and may use older copies of it


def bring_back_page(rng, content, copies):
    while True:
        older = rng.choice(copies)
        page = pick_page(rng, older)
        if content[page] != older[page]:
            content[page] = older[page]
            return


DAMAGES = [flip_bit, overwrite_sector, swap_pages, bring_back_page, shorten]


def make_template(folder):
    """Write a data directory. Return older copies of its store."""
    folder.mkdir()
    copies = []
    with start(folder) as member:
        for number in range(1, 21):
            write_round(member, number)
            copies.append(data_file(folder).read_bytes())
        call(member, "kv/compaction", revision=COMPACTED, physical=True)
    member.log_path.unlink()
    cut_off_unused_space(folder / "default.etcd/member")
    return copies


def run_trial(seed, folder, copies, right):
    """Return how it ended."""
    rng, damage, is_running = random.Random(seed), DAMAGES[seed % len(DAMAGES)], seed % 2
    copies = [*copies, *[data_file(folder).read_bytes()] * 10]
    questions = QUESTIONS + [ask_backup] * (rng.random() < 0.25)  # it costs a process
    rng.shuffle(questions)
    if not is_running:
        damage_file(data_file(folder), damage, rng, copies)
    with start(folder) as member:
        try:
            assert write_round(member, 21) == right[write_round], f"seed {seed}: wrong answer to a write"
            if is_running:
                damage_file(data_file(folder), damage, rng, copies)
            for question in [*questions, ask_after_writes]:
                for answer, expected in zip(question(member), right[question], strict=True):
                    assert answer == expected, f"seed {seed}: wrong answer in {question.__name__}"
            member.kill()
            return "all answers right"
        except NoAnswer as error:
            code = wait_until(member.process.poll, f"seed {seed}: the exit after {error!r}")
    log = member.log_path.read_text(errors="replace")
    assert code > 0 and "snap/db is " in log and "etcdutl snapshot restore" in log, f"seed {seed}: {log[-3000:]}"
    return "crash with advice" if "etcd: crashed with" in log else "exit with advice"


@pytest.mark.timeout(max(300, 10 * TRIALS))
def test_no_wrong_answer(tmp_path):
    template = tmp_path / "template"
    copies = make_template(template)
    with start(shutil.copytree(template, tmp_path / "intact")) as member:
        right = {write_round: write_round(member, 21)}
        right |= {question: list(question(member)) for question in [*QUESTIONS, ask_backup, ask_after_writes]}
    assert "'code'" not in str(right)

    outcomes = Counter()
    for seed in range(FIRST, FIRST + TRIALS):
        folder = shutil.copytree(template, tmp_path / f"trial-{seed}")
        outcomes[run_trial(seed, folder, copies, right)] += 1
        shutil.rmtree(folder)
    print(f"{TRIALS} trials, no wrong answer: {dict(outcomes)}")
    assert TRIALS < 10 or outcomes["exit with advice"]


def test_a_crash_inside_lmdb_leaves_advice(tmp_path):
    with start(tmp_path) as member:
        os.truncate(data_file(tmp_path), 0)
        with suppress(NoAnswer):
            call(member, "maintenance/hashkv")
        assert member.process.wait(PATIENCE_SECONDS) == 2
    assert f"SIGBUS. The usual cause is that {member.data_dir}/member/snap/db" in member.log_path.read_text()


def test_a_damaged_leader_exits_and_the_others_go_on(tmp_path):
    with start_etcd_cluster(tmp_path, 3, binaries=[ours_binary("etcd")] * 3, tls=True, password="secret") as cluster:
        leader = cluster.leader()
        path = leader.data_dir / "member/snap/db"
        with cluster.client(leader) as client:
            client.kv.put(b"account", b"balance=1000")
            wait_until(lambda: b"balance=1000" in path.read_bytes())
            change_in_place(path, b"balance=1000", b"balance=9000")
            with pytest.raises(EtcdError):
                list(client.maintenance.snapshot())
        assert leader.running.process.wait(PATIENCE_SECONDS) == 1
        assert leader.count(f"{path} is corrupt: in the bucket key, revision 2 does not match its checksum")
        leader.stop()
        cluster.wait_until_healthy()
        with cluster.client(*[member for member in cluster.members if member is not leader]) as client:
            assert client.kv.put(b"account", b"", prev_kv=True).prev_kv.value == b"balance=1000"
            assert not client.maintenance.alarms().alarms
