"""The verdict on a run: checks histories, watches, states and logs against the model."""

from itertools import pairwise

import google_crc32c

from etcdkit.pb import kv_pb2, rpc_pb2
from etcdkit.state.alarm import CORRUPT
from etcdkit.storage.schema.buckets import KEY
from sim.checks.agreement import check_logs_match
from sim.checks.lease_check import check_leases
from sim.checks.linearizability import HistoryCheck
from sim.checks.model import Model
from sim.checks.rules.withdrawals import check_sightings
from sim.workloads.requests import ALL_KEYS, Range, read_answer, to_proposal
from sim.world.applier import read_v2_tree
from sim.world.cluster import SimulatedCluster
from sim.world.process import SimulatedProcess


def judge(cluster: SimulatedCluster) -> list[str]:
    """Return the faults of a run that has healed."""
    settings = cluster.settings
    order = cluster.history.order
    # The samples of so short a period are coarse, and clocks differ.
    kept_seconds = settings.auto_compaction_seconds / 2 / (1 + settings.clock_skew)
    history = HistoryCheck(cluster.operations, kept_seconds=kept_seconds, has_quota=settings.quota_records > 0)
    faults = history.run(order)
    faults += check_leases(
        cluster.operations,
        history.expired_at,
        skew=settings.clock_skew,
        election_seconds=settings.election_seconds,
    )
    faults += cluster.history.states.check_keys(history.model)
    faults += cluster.history.access.check(history.model.auth)
    faults += check_sightings(cluster.history.streams, history.model.auth)
    for watcher in cluster.watchers:
        faults += watcher.check(history.model)
    processes = list(cluster.running())
    for process in processes:
        faults += _check_state(process, history.model)
        faults += _check_records(process, history.model)
        faults += _check_v2_tree(process, history.model)
        faults += _check_leases(process, history.model)
    for first, second in pairwise(processes):
        check_logs_match(first.server.raft._storage, second.server.raft._storage)
        if first.server.membership.get_members() != second.server.membership.get_members():
            faults.append(f"{first.member_id} and {second.member_id} know different members")
        if first.server.store.hash_kv() != second.server.store.hash_kv():
            faults.append(f"{first.member_id} and {second.member_id} have different hashes")
    return faults


def _check_state(process: SimulatedProcess, model: Model) -> list[str]:
    store = process.server.store
    store.end_read_holds()  # the run is over: no reader or watcher gets another turn
    store.hold_for_watchers(store.current_revision)
    while not store.compact_step():
        continue
    process.server.raft._storage.check_invariants()
    request = Range(ALL_KEYS, ALL_KEYS)
    found = read_answer(request, store.range(to_proposal(request)[1]))
    if found != ("found", model.items()) or store.current_revision != model.revision:
        return [f"{process.member_id} holds {found} at {store.current_revision}, not {model.items()}"]
    if max(0, store.compact_revision) != max(0, model.compacted):
        return [f"{process.member_id} is compacted at {store.compact_revision}, not {model.compacted}"]
    return []


def _check_records(process: SimulatedProcess, model: Model) -> list[str]:
    """Compare the stored history after all compactions, and its hash, with the model."""
    compacted = max(0, model.compacted)
    kept = {(item[3], key) for key, item in model.history[compacted].items()}
    kept |= {(at, key) for at in range(compacted, model.revision + 1) for key, _ in model.changes[at]}
    live = {(item[3], key) for key, item in (model.history[-1] or model.history[compacted]).items()}
    found, crc = set(), google_crc32c.value(b"key")
    for record, value in process.backend.database.tables[KEY].items():
        change = (int.from_bytes(record[:8]), kv_pb2.KeyValue.FromString(value).key)
        found.add(change)
        if change[0] > compacted or change in live:
            crc = google_crc32c.extend(crc, record + value)
    if found != kept:
        return [f"{process.member_id} lacks the records {sorted(kept - found)}, and keeps {sorted(found - kept)}"]
    if not process.server.store.hash_kv().agrees_with(crc):
        return [f"{process.member_id} has {process.server.store.hash_kv()}, its records have the hash {crc}"]
    return []


def list_leases(process: SimulatedProcess) -> dict[int, set[bytes]]:
    """Return the keys of each lease."""
    lessor = process.server.state.lessor
    known = rpc_pb2.LeaseLeasesResponse.FromString(lessor.leases().body).leases
    return {lease.ID: set(lessor.keys_of(lease.ID)) for lease in known}


def _check_leases(process: SimulatedProcess, model: Model) -> list[str]:
    process.server.state.lessor.check_invariants()
    leases = list_leases(process)
    faults = (
        [] if leases == model.leases else [f"{process.member_id} has the leases {leases} instead of {model.leases}"]
    )
    if process.server.state.alarms.is_raised(CORRUPT):
        faults.append(f"{process.member_id} reports corruption")
    return faults


def _check_v2_tree(process: SimulatedProcess, model: Model) -> list[str]:
    v2store = process.server.state.v2store
    v2store.check_invariants()
    tree = read_v2_tree(v2store)
    return [] if tree == model.v2 else [f"{process.member_id} has the v2 tree {tree} instead of {model.v2}"]
