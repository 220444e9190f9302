"""Writes the files of a member for a random history, without a server, and keeps what a model says after each entry.

The log, the store and the snapshots are written by the shipped code. The keys of the v3 API are those of the
simulator's model, and those of the v2 API come from `V2Model`. Each answer of the applier must be the model's.
"""

import json
from typing import NamedTuple

from etcdkit.pb import etcdserver_pb2, raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ConfState, Entry, HardState, Snapshot
from etcdkit.server.bootstrap.recover import prepare_backend
from etcdkit.sim import requests as calls
from etcdkit.sim.auth_model import ROLE, ROOT, SETUP, USER
from etcdkit.sim.model import Model
from etcdkit.state.alarm import AlarmStore
from etcdkit.state.apply.applier import Applier
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.storage.backend import Backend
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot

KEYS = [b"key/%02d" % number for number in range(24)]
V2_KEYS = [f"/1/key{number}" for number in range(4)]
QUEUE = "/1/queue"


class Moment(NamedTuple):
    """What the member had after one entry."""

    revision: int
    leases: frozenset
    auth: tuple  # whether it is on, and its revision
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

    def __init__(self, member, random):
        self.model, self.v2 = Model(), V2Model()
        self.moments = []
        self.stored_revision = 1
        self._random = random
        self._members, self._next_member = set(), 1
        self._term = 1
        self._encoder = kinds.InternalEncoder()
        self._v2_share = random.choice((0, 0.05, 0.3))
        self._surprise_share = random.choice((0.03, 0.3, 0.6))
        self._may_compact = random.random() < 0.4
        (member / "snap").mkdir(parents=True)
        self._snapshotter = Snapshotter(str(member / "snap"))
        metadata = etcdserver_pb2.Metadata(NodeID=1, ClusterID=2).SerializeToString()
        self._wal = Wal.create(str(member / "wal"), metadata, segment_bytes=16_384, unsafe_no_fsync=True)
        self._backend = Backend.open(member)
        try:
            self._open_state()
            self._run()
        finally:
            self._backend.close()
            self._wal.close()

    def _open_state(self):
        backend = self._backend
        prepare_backend(backend)
        lessor = Lessor(backend, ttl_seconds_min=2)
        self._store = Store(backend, lessor)
        self._store.restore()
        lessor.bind(self._store)
        self._v2store = V2Store()
        self._applier = Applier(
            store=self._store,
            lessor=lessor,
            alarms=AlarmStore(backend),
            membership=ClusterMembership(self._v2store, backend),
            v2store=self._v2store,
            backend=backend,
        )

    def _run(self):
        random = self._random
        self._is_killed = False
        self._remember()
        for _ in range(random.choice((1, 3))):
            self._add_member()
        for change in SETUP:
            self._call(change)
        for _ in range(random.randrange(120, 260)):
            self._step()
            if random.random() < 0.05:
                self._store.compact_step(random.choice((3, 1000)))
                self._backend.flush()
            if random.random() < 0.015:
                self._snapshot()
        if random.random() < 0.6:
            self._wal.purge(random.randrange(1, 4))
        assert read_v2(self._v2store) == self.v2.keys
        self.stored_revision = self.model.revision
        self._is_killed = True  # the last entries are in the log only
        for _ in range(random.choice((0, 3, 12))):
            self._step()

    def _step(self):
        random = self._random
        if random.random() < self._v2_share:
            self._call_v2()
        elif random.random() < self._surprise_share:
            random.choice([self._call_surprise] * 8 + [self._change_members, self._change_leader])()
        else:
            self._call(self._put(), self._login(ROOT))

    # -- requests

    def _value(self):
        random = self._random
        if random.random() < 0.1:
            return b"the same"
        size = random.choices((10, 300, 900, 5000), (30, 60, 8, 2))[0]
        return b"%x" % random.getrandbits(4 * size)

    def _put(self, lease=0):
        return calls.Put(self._random.choice(KEYS), self._value(), lease)

    def _login(self, user):
        return (user, self.model.auth.revision) if self.model.auth.is_enabled else (b"", 0)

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
        expected = self.model.apply(request, login)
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

    # -- files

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
        self.moments.append(Moment(model.revision, frozenset(model.leases), auth, dict(self.v2.keys)))

    def _snapshot(self):
        index, members = len(self.moments) - 1, ConfState(sorted(self._members))
        self._backend.flush()
        self._snapshotter.save(Snapshot(self._v2store.dump(), index, self._term, members))
        self._wal.persist(self._wal.encode_snapshot(WalSnapshot(index, self._term, members)))
        self._wal.release_lock_to(index)
