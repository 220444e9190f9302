"""Maps upstream's failpoints to places in a member. The product has no hook for them: its methods are wrapped.

Import the `.py` sources first (`prefer_sources`), because compiled code does not call a wrapper.
"""

import functools
import inspect
import sys
from collections.abc import Callable
from typing import NamedTuple

from etcdkit.api.v3.watch_call import WatchCall
from etcdkit.raft.constants import MSG_APP, MSG_APP_RESP
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.snapshot import install
from etcdkit.state.apply.applier import Applier
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.commit import Commit
from etcdkit.storage.backend.jobs import defragment_job, install_job
from etcdkit.storage.backend.jobs.journal import Journal
from etcdkit.storage.backend.layers import Layers
from etcdkit.storage.backend.store_version import StoreFolder
from etcdkit.storage.backend.writer import BackendWriter
from etcdkit.storage.schema.buckets import KEY, META
from etcdkit.storage.schema.meta import FINISHED_COMPACT_REVISION, SCHEDULED_COMPACT_REVISION
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal
from etcdkit.transport.peer.network import PeerNetwork

BEFORE, AFTER = "before", "after"


class Place(NamedTuple):
    side: str
    owner: type
    method: str
    condition: Callable[..., bool] | None = None  # gets the arguments of the method
    caller: object = None  # only calls from this module count


def has_records(wal, batch):
    return bool(batch.data)


def is_synced(wal, batch):
    return batch.must_sync


def has_append(network, messages):
    return any(message.type == MSG_APP for message in messages)


def has_acknowledgement(network, messages):
    return any(message.type == MSG_APP_RESP for message in messages)


def schedules_compaction(commit):
    return SCHEDULED_COMPACT_REVISION in commit._tables[META]


def deletes_revisions(commit):
    return None in commit._tables[KEY].values()


def finishes_compaction(commit):
    return FINISHED_COMPACT_REVISION in commit._tables[META]


def is_end_of_compaction(layers, bucket, key, value):
    return bucket == META and key == FINISHED_COMPACT_REVISION


PLACES = {
    # The log, and the messages that depend on it.
    "raftBeforeSave": Place(BEFORE, Wal, "_write", has_records),
    "raftAfterSave": Place(AFTER, Wal, "_sync_batch", is_synced),
    "raftBeforeLeaderSend": Place(BEFORE, PeerNetwork, "send", has_append),
    "raftBeforeFollowerSend": Place(BEFORE, PeerNetwork, "send", has_acknowledgement),
    # Apply. Upstream's write-back ends the changes of one entry in its buffer.
    "beforeWritebackBuf": Place(BEFORE, Backend, "end_entry"),
    "afterWritebackBuf": Place(AFTER, Backend, "end_entry"),
    "beforeApplyOneConfChange": Place(BEFORE, Applier, "apply_conf_change"),
    "beforeSendWatchResponse": Place(BEFORE, WatchCall, "write_all"),
    # One LMDB transaction, in order. The checksums are its last write, as upstream's hook is there.
    "beforeStartDBTxn": Place(BEFORE, Commit, "__init__"),
    "afterStartDBTxn": Place(BEFORE, BackendWriter, "__init__"),
    "commitBeforePreCommitHook": Place(BEFORE, BackendWriter, "finish"),
    "commitAfterPreCommitHook": Place(AFTER, BackendWriter, "finish"),
    "beforeCommit": Place(BEFORE, Commit, "_commit"),
    "afterCommit": Place(AFTER, Commit, "_commit"),
    # A compaction, in order. It has no commits of its own, so they are recognized by their content.
    "compactBeforeCommitScheduledCompact": Place(BEFORE, Commit, "_commit", schedules_compaction),
    "compactAfterCommitScheduledCompact": Place(AFTER, Commit, "_commit", schedules_compaction),
    "compactBeforeCommitBatch": Place(BEFORE, Commit, "_commit", deletes_revisions),
    "compactAfterCommitBatch": Place(AFTER, Commit, "_commit", deletes_revisions),
    "compactBeforeSetFinishedCompact": Place(BEFORE, Layers, "put", is_end_of_compaction),
    "compactAfterSetFinishedCompact": Place(AFTER, Commit, "_commit", finishes_compaction),
    # A defragmentation.
    "defragBeforeCopy": Place(AFTER, Journal, "start", caller=defragment_job),
    "defragBeforeRename": Place(BEFORE, StoreFolder, "finish_version", caller=defragment_job),
    # The installation of a snapshot, in order: .snap file, WAL record, hard state, the store's rename, memory.
    "raftBeforeSaveSnap": Place(BEFORE, Snapshotter, "save", caller=install),
    "raftAfterSaveSnap": Place(AFTER, Wal, "persist", caller=install),
    "raftAfterWALRelease": Place(AFTER, Wal, "release_lock_to", caller=install),
    "applyBeforeOpenSnapshot": Place(BEFORE, StoreFolder, "finish_version", caller=install_job),
    "raftBeforeApplySnap": Place(BEFORE, StateMachine, "restore", caller=install),
    "raftAfterApplySnap": Place(AFTER, MemoryStorage, "apply_snapshot"),
}


def wrap(name, place, failpoints):
    """Make the place strike while the failpoint is active. Raise TypeError if the product has no such place."""
    method = vars(place.owner).get(place.method)
    _check_method(name, place, method)

    @functools.wraps(method)
    def wrapper(*args, **kwargs):
        strikes = (
            failpoints.is_active(name)
            and (place.caller is None or _find_caller() == place.caller.__name__)
            and (place.condition is None or place.condition(*args, **kwargs))
        )
        if strikes and place.side == BEFORE:
            failpoints.strike(name)
        result = method(*args, **kwargs)
        if strikes and place.side == AFTER:
            failpoints.strike(name)
        return result

    setattr(place.owner, place.method, wrapper)


def _check_method(name, place, method):
    where = f"{name}: {place.owner.__name__}.{place.method}"
    if not inspect.isfunction(method):
        raise TypeError(f"{where} is missing, or compiled")
    if inspect.isgeneratorfunction(method) or inspect.iscoroutinefunction(method):
        raise TypeError(f"{where} returns before it does its work")
    if place.condition is not None and _count_parameters(place.condition) != _count_parameters(method):
        raise TypeError(f"{where} has other parameters than {place.condition.__name__}")
    if place.caller is not None and f".{place.method}(" not in inspect.getsource(place.caller):
        raise TypeError(f"{where} is not called by {place.caller.__name__}")


def _count_parameters(function):
    return len(inspect.signature(function).parameters)


def _find_caller():
    """Return the name of the module that has called the wrapper. A method can have several wrappers."""
    frame = sys._getframe()
    while frame.f_globals["__name__"] == __name__:
        frame = frame.f_back
    return frame.f_globals["__name__"]
