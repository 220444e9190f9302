"""Bugs in the store, watches, permissions and the reading of the WAL; and a lost wake-up."""

from etcdkit.server.requests.read_index import ReadQueue
from etcdkit.server.requests.reads import Reads
from etcdkit.state.mvcc.compaction import Compaction
from etcdkit.state.mvcc.range_query import RangeQuery
from etcdkit.state.mvcc.store import Store
from etcdkit.state.watch.progress import ProgressNotifier
from etcdkit.state.watch.response import NO_WATCHER_FIELD
from etcdkit.storage.schema import meta
from etcdkit.storage.wal.segment import Segment
from tests.sim.planting import Bug, Patch

right_take_ready, right_get_kv_at, right_take_oldest = ReadQueue.take_ready, Store.get_kv_at, Compaction._take_oldest


def end_at_any_damage(self):
    self.is_torn = True


def answer_at_once(self, stream):
    self._write(stream, NO_WATCHER_FIELD)


STORE_BUGS = {
    "damage in the WAL is taken for a torn write": Bug(patch=Patch(Segment, "_judge_end", end_at_any_damage)),
    "a read waits for one more entry": Bug(
        patch=Patch(ReadQueue, "take_ready", lambda self, applied: right_take_ready(self, applied - 1))
    ),
    "a read needs no permission": Bug(
        patch=Patch(Reads, "_check_permissions", lambda self, read: None),
        needs=lambda settings: settings.auth_share > 0.1,
    ),
    "a range ignores its filters": Bug(
        patch=Patch(RangeQuery, "_passes", lambda self, state: True), needs=lambda settings: settings.option_share > 0.5
    ),
    "a compaction leaves records on disk": Bug(
        patch=Patch(Compaction, "_take_oldest", lambda self: right_take_oldest(self)[1:]),
        needs=lambda settings: settings.compaction_share > 0.02,
    ),
    "the store has no voters": Bug(patch=Patch(meta, "encode_conf_state", lambda state: b"{}"), fault="has stored"),
    "a previous value is too old": Bug(
        patch=Patch(Store, "get_kv_at", lambda self, key, revision: right_get_kv_at(self, key, revision - 1)),
        needs=lambda settings: settings.watchers > 3,
    ),
    "progress is reported to a stream that is behind": Bug(
        patch=Patch(ProgressNotifier, "ask", answer_at_once), needs=lambda settings: settings.watchers > 3
    ),
}
