"""Cuts the power under load, again and again on the same disks: of a single member, of one of three, or of all three.

Each cut comes at a random sync or rename of one member. The others are wherever the load has brought them. The load
includes large values, compactions and defragmentations, and the members take snapshots and begin new segments.
"""

import itertools
import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.power.disk import Flushed
from tests.power.hosts import ATTEMPT_SECONDS, FLIPPED_BIT, SELF_REPAIR, TORN_RECORD, Exited, Write
from tests.power.tracer import tracing
from tests.support.patience import PATIENCE_SECONDS

# The size of the cluster, and how many of its members a cut hits.
LOADS = {"load-single": (1, 1), "load-one-of-three": (3, 1), "load-all-three": (3, 3)}
FLAGS = ("--snapshot-count=200",)
WRITERS = 3
# The tracer reports twice for each call.
REPORTS_MAX = 60
DEFRAGMENTATION_REPORTS_MAX = 12
VALUE_BYTES = (1, 100, 100, 3000, 3000, 70_000)
# Writes of older rounds are deleted, so that each check costs the same.
ROUNDS_KEPT = 8
DEFRAGMENTED_SHARE = 0.05


def cut_under_load(site, victim_count, number):
    """Run one round on members that serve. Return what it has counted."""
    rng, victims = site.rng, site.rng.sample(site.hosts, victim_count)
    _forget_old_rounds(site, number)
    flushed, before, is_cut = rng.choice(list(Flushed)), len(site.acknowledged), threading.Event()
    # A defragmentation syncs only after its child process has started.
    is_defragmented = rng.random() < DEFRAGMENTED_SHARE
    reports_left, has_begun = (
        rng.randrange(1, DEFRAGMENTATION_REPORTS_MAX if is_defragmented else REPORTS_MAX),
        not is_defragmented,
    )

    def on_place(when, place):
        nonlocal reports_left, has_begun
        has_begun = has_begun or ".tmp." in place.path
        reports_left -= has_begun
        if reports_left == 0 and not is_cut.is_set():
            site.cut(victims, flushed)
            is_cut.set()

    with tracing(victims[0].disks, on_place), ThreadPoolExecutor(WRITERS + 1) as pool:
        pause = 0.1 if is_defragmented else 0
        tasks = [
            pool.submit(_write, site, host, b"%06d/%d/" % (number, writer), rng.random(), is_cut, pause)
            for writer, host in zip(range(WRITERS), itertools.cycle(site.hosts))
        ]
        if is_defragmented:
            tasks.append(pool.submit(_defragment, victims[0]))
        try:
            _wait_for_cut(site, victims[0], is_cut)
        finally:
            is_cut.set()
        for task in tasks:
            task.result()
    site.restore_power()
    return Counter({"cuts": 1, "acknowledged writes": len(site.acknowledged) - before}) + _recover(site, victims)


def _wait_for_cut(site, victim, is_cut):
    try:
        victim.wait_until(is_cut.is_set, "the cut")
    except Exited:
        with site.lock:  # the cut has ended
            if victim.has_power:
                raise


def _recover(site, victims):
    try:
        site.start(victims)
    except Exited:
        if not any(FLIPPED_BIT.search(host.read_log()) for host in victims):
            raise
        return Counter(refusals=1)
    site.check_writes()
    logs = [host.read_log() for host in victims]
    assert not any(SELF_REPAIR in log for log in logs), "a power cut has caused a self-repair"
    return Counter({"torn records": sum(TORN_RECORD in log for log in logs)})


def _write(site, host, prefix, seed, is_cut, pause_seconds):
    """Put new keys until the cut. A put that fails may still be applied, so its key is not used again."""
    rng = random.Random(seed)
    with closing(BlockingChannel(host.member.endpoint)) as channel:
        for number in itertools.count():
            put = pb.PutRequest(key=prefix + b"%d" % number, value=rng.randbytes(rng.choice(VALUE_BYTES)))
            with suppress(EtcdError):
                answer = channel.unary(b"/etcdserverpb.KV/Put", put.SerializeToString(), timeout=ATTEMPT_SECONDS)
                site.acknowledged[put.key] = Write(put.value, pb.PutResponse.FromString(answer).header.revision)
            if is_cut.wait(pause_seconds):
                return


def _defragment(host):
    with closing(BlockingChannel(host.member.endpoint)) as channel, suppress(EtcdError):
        channel.unary(b"/etcdserverpb.Maintenance/Defragment", b"", timeout=PATIENCE_SECONDS)


def _forget_old_rounds(site, number):
    """Delete them, and begin a compaction, which the next cut may interrupt."""
    if number < ROUNDS_KEPT or number % 2:
        return
    host, end = site.rng.choice(site.hosts), b"%06d" % (number - ROUNDS_KEPT + 1)
    site.acknowledged = {key: write for key, write in site.acknowledged.items() if key >= end}
    deleted = host.call("KV/DeleteRange", pb.DeleteRangeRequest(key=b"0", range_end=end), pb.DeleteRangeResponse)
    request = pb.CompactionRequest(revision=deleted.header.revision).SerializeToString()
    with closing(BlockingChannel(host.member.endpoint)) as channel, suppress(EtcdError):
        channel.unary(b"/etcdserverpb.KV/Compact", request, timeout=ATTEMPT_SECONDS)
