"""Writes the files of a member for a random history, without a server, and keeps what a model says after each entry.

The log, the store and the snapshots are written by the shipped code. The keys of the v3 API are those of the
simulator's model, and those of the v2 API come from `V2Model`. Each answer of the applier must be the model's.

    requests, first run of a program | its second run, requests, last commit | entries that are only in the log
                                     ^ the log may begin here

The program creates its keys, so its second run is refused, but looks like the first one. In a calm history, few other
requests are refused. The log then proves much, and the second run can be taken for the first.
"""

import json
import shutil
from enum import Enum
from typing import NamedTuple

from etcdkit.pb import etcdserver_pb2, raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ConfState, Entry, HardState, Snapshot
from etcdkit.server.bootstrap.recover import prepare_backend
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.store_id import IdFile, digest_of_file, make_id
from etcdkit.state.alarm import AlarmStore
from etcdkit.state.apply.applier import Applier
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.schema import meta
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot
from sim.checks.auth_model import ROLE, ROOT, SETUP, USER
from sim.checks.model import Model
from sim.workloads import requests as calls
from tests.support.storage.stored import change_in_place, import_bolt, open_migrated, open_without_checksums

KEYS = [b"key/%02d" % number for number in range(24)]
V2_KEYS = [f"/1/key{number}" for number in range(4)]
QUEUE = "/1/queue"
PROGRAM_KEYS = [b"program/%d" % number for number in range(8)]
CHANGED_KEY = PROGRAM_KEYS[4]  # the second run has another value for it
SPOILED_KEY = b"spoiled"  # its value was corrupt before it got a checksum
FIRST_ROLE, LAST_ROLE = b"role of the first commit", b"role of the last commit"


class Origin(Enum):
    """Where a store comes from."""

    NEW = "new"
    OLD = "old"  # it has no checksums
    MIGRATED = "migrated"
    IMPORTED = "imported"
    RESTORED = "restored"


def corrupt(value):
    """Return the value with another last byte, which no request has."""
    return value[:-1] + (b"?" if value.endswith(b"!") else b"!")


class Moment(NamedTuple):
    """What the member had after one entry."""

    revision: int
    leases: frozenset
    auth: tuple  # whether it is on, and its revision
    roles: frozenset  # of FIRST_ROLE and LAST_ROLE
    v2: dict


class V2Model:
    """Keys of the v2 API as path -> (value, index). Each change of a key or of a member counts in the index."""

    def __init__(self):
        self.index = 0
        self.keys = {}

    def apply(self, request):
        old = self.keys.get(request.path)
        if (request.prev_index or request.method == "DELETE") and old is None:
            return
        if request.prev_index and request.prev_index != old[1]:
            return
        self.index += 1
        if request.method == "DELETE":
            del self.keys[request.path]
        else:
            path = f"{QUEUE}/{self.index:020}" if request.method == "POST" else request.path
            self.keys[path] = (request.value, self.index)


def read_v2(v2store):
    """Return the keys of a v2 store as `V2Model` has them."""
    found, pending = {}, [json.loads(v2store.dump())["Root"]["Children"]["1"]]
    while pending:
        node = pending.pop()
        if node["Children"] is None:
            found[node["Path"]] = (node["Value"], node["ModifiedIndex"])
        else:
            pending += node["Children"].values()
    return found


class History:
    """`moments[index]` is the state after the entry at `index`."""

    def __init__(self, member, random, origin, *, is_calm):
        self.origin, self.is_calm = origin, is_calm
        self.model, self.v2 = Model(), V2Model()
        self.moments = []
        self.stored_revision = 1
        self.converted_revision = 0  # the last one before the migration, the import or the restore
        self.compacted_before_last_commit = 0
        self.refused = []  # indexes of the entries that could have made a revision, but did not
        self.unique_puts = []  # indexes of the plain puts that made a revision, with a value that no other has
        self.log_start = 0  # the log has all entries after this one
        self.spoiled_value = None
        self.has_id_file = random.random() < 0.7 and origin != Origin.OLD
        self.has_source = origin in (Origin.IMPORTED, Origin.RESTORED) and random.random() < 0.5
        self._dir = DataDir(member.parent)
        self._random = random
        self._members, self._next_member = set(), 1
        self._roles, self._old_puts = set(), []
        self._id_file = IdFile(make_id(), began_empty=origin == Origin.NEW)
        self._term = 1
        self._encoder = kinds.InternalEncoder()
        self._v2_share = random.choice((0, 0.05, 0.3))
        self._surprise_share = random.choice((0.03, 0.3, 0.6))
        self._may_compact = random.random() < 0.4
        (member / "snap").mkdir(parents=True)
        self._snapshotter = Snapshotter(str(member / "snap"))
        self._create_log()
        self._backend = (open_without_checksums if origin in (Origin.OLD, Origin.MIGRATED) else Backend.open)(member)
        self._v2store = V2Store()
        try:
            self._open_state()
            self._run()
        finally:
            self._backend.close()
            self._wal.close()
        if self.has_id_file:
            self._dir.id_file.write_bytes(self._id_file.encode())

    @property
    def has_whole_log(self):
        return not self.log_start and self.origin != Origin.RESTORED

    def index_of(self, revision):
        """Return the index of the entry that made a revision."""
        return next(index for index, moment in enumerate(self.moments) if moment.revision >= revision)

    def _open_state(self):
        backend = self._backend
        prepare_backend(backend)
        lessor = Lessor(backend, ttl_seconds_min=2)
        self._store = Store(backend, lessor)
        self._store.restore()
        lessor.bind(self._store)
        membership = ClusterMembership(self._v2store, backend)
        membership.recover()
        self._applier = Applier(
            store=self._store,
            lessor=lessor,
            alarms=AlarmStore(backend),
            membership=membership,
            v2store=self._v2store,
            backend=backend,
        )

    def _run(self):
        random = self._random
        self._is_killed = False
        self._remember()
        founders = [self._add_member() for _ in range(random.choice((1, 3)))]
        for change in SETUP:
            self._call(change)
        self._add_role(FIRST_ROLE)
        # A restore keeps neither members nor v2 keys.
        self._run_steps(self._call_any if self.origin == Origin.RESTORED else self._step, random.randrange(20, 60))

        program = [calls.Put(key, self._unique_value()) for key in PROGRAM_KEYS]
        self._run_program(program)
        # With as many refusals later as puts here, the revisions of the first run fit the second one.
        distance = random.choice((0, 0, 1, 2))
        self._call_unique_puts(distance)
        is_converted_early = self.origin == Origin.RESTORED or random.random() < 0.4
        if self.origin == Origin.RESTORED:
            self._restore(founders)
        elif is_converted_early:
            self._convert()
        if self.origin != Origin.RESTORED and self.is_calm:
            self._begin_log_again()
        self._run_program([calls.Put(put.key, b"refused") if put.key == CHANGED_KEY else put for put in program])

        step, count = (self._calm_step, 30) if self.is_calm else (self._step, random.randrange(40, 90))
        self._run_steps(step, count)
        if not is_converted_early:
            self._convert(is_spoiled=self.is_calm and not distance)
        self._run_steps(step, count)
        if not self.is_calm and random.random() < 0.6:
            self._wal.purge(random.randrange(1, 4))
            self.log_start = max(0, int(min(self._dir.wal.glob("*.wal")).stem.partition("-")[2], 16) - 1)
        self._run_last_commit(refusals=distance)
        assert read_v2(self._v2store) == self.v2.keys
        self.stored_revision = self.model.revision
        self._is_killed = True  # the last entries are in the log only
        for _ in range(random.choice((0, 3, 12))):
            self._step()

    def _run_steps(self, step, count):
        random = self._random
        for _ in range(count):
            step()
            if random.random() < 0.05:
                self._store.compact_step(random.choice((3, 1000)))
                self._backend.flush()
            if random.random() < 0.015:
                self._snapshot()

    def _run_program(self, puts):
        for put in puts:
            self._call(calls.Txn((calls.Compare(put.key, calls.CREATE_REVISION, 0),), (put,), ()), self._login(ROOT))

    def _run_last_commit(self, refusals):
        """The store keeps the state before this commit, too."""
        random = self._random
        self._backend.flush()
        self.compacted_before_last_commit = self.model.compacted
        self._add_role(LAST_ROLE)
        for _ in range(refusals):
            self._call_refused(self._put())
        self._call_unique_puts(random.randrange(2, 6))
        if random.random() < 0.3:
            self._call(calls.Compact(self.model.revision - 1), self._login(ROOT))

    def _calm_step(self):
        random = self._random
        if random.random() < self._v2_share:
            self._call_v2()
        elif random.random() < 0.1:
            self._call(calls.Txn((calls.Compare(b"absent", calls.VERSION, 0),), (self._put(),), ()), self._login(ROOT))
        else:
            self._call(self._put(), self._login(ROOT))

    def _step(self):
        random = self._random
        if random.random() < self._v2_share:
            self._call_v2()
        elif random.random() < self._surprise_share:
            random.choice([self._call_surprise] * 8 + [self._call_repeat, self._change_members, self._change_leader])()
        else:
            self._call(self._put(), self._login(ROOT))

    # -- requests

    def _value(self):
        return b"the same" if self._random.random() < 0.1 else self._unique_value()

    def _unique_value(self):
        random = self._random
        size = random.choices((10, 300, 900, 5000), (30, 60, 8, 2))[0]
        return b"%x" % random.getrandbits(4 * size)

    def _put(self, lease=0):
        return calls.Put(self._random.choice(KEYS), self._value(), lease)

    def _login(self, user):
        return (user, self.model.auth.revision) if self.model.auth.is_enabled else (b"", 0)

    def _call_any(self):
        if self._random.random() < self._surprise_share:
            self._call_surprise()
        else:
            self._call(self._put(), self._login(ROOT))

    def _call_unique_puts(self, count):
        for _ in range(count):
            self._call(calls.Put(self._random.choice(KEYS), self._unique_value()), self._login(ROOT))

    def _call_refused(self, put):
        self._call(calls.Txn((calls.Compare(b"absent", calls.VERSION, 1),), (put,), ()), self._login(ROOT))

    def _call_repeat(self):
        """Repeat an earlier put in a branch that does not run, as a second call of Lock does."""
        if self._old_puts:
            index, put = self._random.choice(self._old_puts)
            self.unique_puts = [each for each in self.unique_puts if each != index]
            self._call_refused(put)

    def _add_role(self, name):
        self._roles.add(name)
        self._call(calls.AuthChange(kinds.AUTH_ROLE_ADD, name), self._login(ROOT))

    def _call_surprise(self):
        random, model = self._random, self.model
        key, lease = random.choice(KEYS), random.randrange(1, 4)
        item = model.history[-1].get(key, (key, b"", 0, 0, 0))
        compare = random.choice(
            [
                calls.Compare(key, calls.VALUE, random.choice((item[1], b"another"))),
                calls.Compare(key, calls.MOD_REVISION, max(0, item[3] - random.randrange(2))),
                calls.Compare(key, calls.VERSION, random.choice((item[4], 0))),
            ]
        )
        permission = random.choice((kinds.AUTH_ROLE_GRANT_PERMISSION, kinds.AUTH_ROLE_REVOKE_PERMISSION))
        choices = [
            *[calls.Txn((compare,), (calls.Put(key, self._value()),), ())] * 3,
            calls.Txn((compare,), (calls.Delete(key),), (self._put(),)),
            *[self._put(), self._put(lease), calls.Delete(key)] * 2,
            calls.Delete(key, key[:-1] + b"~"),
            *[calls.LeaseGrant(lease, 100)] * 2,
            calls.LeaseRevoke(lease),
            calls.AlarmCall(not model.is_full and random.random() < 0.3),
            calls.AuthChange(random.choice((kinds.AUTH_ENABLE, kinds.AUTH_ENABLE, kinds.AUTH_DISABLE))),
            calls.AuthChange(permission, role=ROLE, key=key),
            *[calls.Compact(random.randint(1, model.revision + 2))] * self._may_compact,
        ]
        stale = (ROOT, max(1, model.auth.revision - 1)) if model.auth.is_enabled else (b"", 0)
        login = random.choice([self._login(ROOT)] * 3 + [self._login(USER), stale, (b"", 0)])
        self._call(random.choice(choices), login)
        if model.is_full:
            self._call(self._put(), self._login(ROOT))
            self._call(calls.AlarmCall(False))

    def _encode(self, request, login):
        kind, message = calls.to_proposal(request)
        return self._encoder.encode_for(AuthInfo(*login), kind, 1 << 40, message.SerializeToString())

    def _call(self, request, login=(b"", 0)):
        index, revision = len(self.moments), self.model.revision
        expected = self.model.apply(request, login)
        if self.model.revision == revision:
            self.refused += [index] * isinstance(request, calls.Op | calls.LeaseRevoke)
        elif isinstance(request, calls.Put) and request.value != b"the same":
            self.unique_puts.append(index)
            self._old_puts.append((index, request))
        answer = self._append(self._encode(request, login))
        assert self._is_killed or calls.read_answer(request, answer) == expected, request

    def _call_v2(self):
        random = self._random
        method = random.choice(("PUT", "PUT", "POST", "DELETE"))
        path = QUEUE if method == "POST" else random.choice(V2_KEYS if method == "PUT" else [*self.v2.keys, "/1/no"])
        request = RequestV2(method, path, f"{random.getrandbits(32):x}")
        if path in self.v2.keys and random.random() < 0.6:
            request.prev_index = self.v2.keys[path][1] + random.choice((0, 0, 0, -1, -2, 1))
        self.v2.apply(request)
        self._append(request.encode(1))

    # -- members

    def _add_member(self):
        member = Member(id=self._next_member, peer_urls=(f"http://127.0.0.1:{self._next_member}",))
        self._next_member += 1
        self._members.add(member.id)
        self.v2.index += 1
        change = raft_pb2.ConfChange(
            type=raft_pb2.ConfChangeAddNode, node_id=member.id, context=member.to_json().encode()
        )
        self._append(change.SerializeToString(), ENTRY_CONF_CHANGE)
        return Entry(self._term, len(self.moments) - 1, ENTRY_CONF_CHANGE, change.SerializeToString())

    def _change_members(self):
        random = self._random
        other = random.randint(2, self._next_member)
        if random.random() < 0.4:
            self.v2.index += 1
            self._append(RequestV2("PUT", "/0/members/1/attributes", '{"name":"one"}').encode(1))
        elif random.random() < 0.4:
            self._add_member()
        else:  # refused if it is no member
            self.v2.index += 2 * (other in self._members)
            self._members.discard(other)
            change = raft_pb2.ConfChange(type=raft_pb2.ConfChangeRemoveNode, node_id=other)
            self._append(change.SerializeToString(), ENTRY_CONF_CHANGE)

    def _change_leader(self):
        """The last entries of the old leader are in the log, but they are never committed."""
        index = len(self.moments)
        if len(self._members) > 1:
            puts = [self._encode(calls.Put(key, b"never committed"), self._login(ROOT)) for key in KEYS[:3]]
            entries = [Entry(self._term, index + at, data=data) for at, data in enumerate(puts)]
            self._wal.persist(self._wal.encode(entries, HardState(self._term, 1, index - 1)))
        self._term += 1
        self._append(b"")

    # -- conversions of the store

    def _convert(self, *, is_spoiled=False):
        """Migrate or import the store, if that is its origin."""
        if self.origin not in (Origin.MIGRATED, Origin.IMPORTED):
            return
        if is_spoiled:
            self.spoiled_value = b"%032x" % self._random.getrandbits(128)
            self._call(calls.Put(SPOILED_KEY, self.spoiled_value), self._login(ROOT))
        self._backend.close()
        if self.origin == Origin.IMPORTED:
            self._export()
        if is_spoiled:
            change_in_place(self._dir.db, self.spoiled_value, corrupt(self.spoiled_value))
        if self.origin == Origin.IMPORTED:
            self._import()
        self._backend = open_migrated(self._dir.member)
        self.converted_revision = self.model.revision
        self._open_state()

    def _restore(self, founders):
        """Go on as a new cluster, whose log begins with the entries that add its members."""
        self._backend.close()
        self._export({meta.CONSISTENT_INDEX: meta.encode_u64(len(founders))})
        self._import()
        self._id_file = self._id_file._replace(has_unlogged_data=True)
        self._backend = Backend.open(self._dir.member)
        self._open_state()
        self.converted_revision = self.model.revision
        self.moments = self.moments[-1:] * (len(founders) + 1)
        self.refused, self.unique_puts = [], []
        self._old_puts = [(0, put) for _, put in self._old_puts]
        self._remove_log()
        self._wal.persist(self._wal.encode(founders, HardState(self._term, 0, len(founders))))
        self._snapshot()

    def _export(self, changed_meta=()):
        """Replace the store by a bbolt file."""
        bolt = self._dir.snap / "bolt"
        with StoreReader(self._dir.db) as reader:
            items = dict(item for items in reader.iterate(b"meta") for item in items) | dict(changed_meta)
            rewrite_bolt(reader, bolt, {b"meta": sorted(items.items())})
        bolt.replace(self._dir.db)

    def _import(self):
        self._id_file = self._id_file._replace(import_digest=digest_of_file(self._dir.db))
        if self.has_source:
            shutil.copy(self._dir.db, self._dir.imported_db)
        import_bolt(self._dir.db, self._dir.member)

    # -- files

    def _create_log(self):
        metadata = etcdserver_pb2.Metadata(NodeID=1, ClusterID=2).SerializeToString()
        self._wal = Wal.create(str(self._dir.wal), metadata, segment_bytes=16_384, unsafe_no_fsync=True)

    def _remove_log(self):
        self._wal.close()
        shutil.rmtree(self._dir.wal)
        for path in self._dir.snap.glob("*.snap"):
            path.unlink()
        self._create_log()

    def _begin_log_again(self):
        """Leave the log as after a purge that ends exactly here."""
        self._remove_log()
        self._snapshot()
        self.log_start = len(self.moments) - 1

    def _append(self, data, entry_type=0):
        """Write an entry that the models have already; return the applier's answer."""
        index = len(self.moments)
        entry = Entry(self._term, index, entry_type, data)
        self._wal.persist(self._wal.encode([entry], HardState(self._term, 1, index - 1)))
        self._remember()
        if self._is_killed:
            return None
        if entry_type:
            return self._applier.apply_conf_change(entry, lambda change: ConfState(sorted(self._members)))
        while (outcome := self._applier.apply_entry(entry)) is None:
            continue
        return outcome[1]

    def _remember(self):
        model = self.model
        auth = model.auth.is_enabled, model.auth.revision
        leases, roles = frozenset(model.leases), frozenset(self._roles)
        self.moments.append(Moment(model.revision, leases, auth, roles, dict(self.v2.keys)))

    def _snapshot(self):
        index, members = len(self.moments) - 1, ConfState(sorted(self._members))
        self._backend.flush()
        self._snapshotter.save(Snapshot(self._v2store.dump(), index, self._term, members))
        self._wal.persist(self._wal.encode_snapshot(WalSnapshot(index, self._term, members)))
        self._wal.release_lock_to(index)
