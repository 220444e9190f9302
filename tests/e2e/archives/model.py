"""What a cluster had at each revision. A restore, or the loss of its data, begins a new life."""

import time
from typing import NamedTuple


class Key(NamedTuple):
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int


class Access(NamedTuple):
    is_enabled: bool = False
    users: frozenset = frozenset()
    roles: frozenset = frozenset()


def now_ms():
    return time.time_ns() // 1_000_000


class Life:
    """One cluster from its start to the loss of its data."""

    def __init__(self, states=None, ttls=None, accesses=None):
        self.states = states or {1: {}}  # revision -> key -> Key
        self.ttls = ttls or {1: {}}  # revision -> lease -> TTL, of the leases that have keys
        self.accesses = accesses or {1: [Access()]}  # revision -> each Access while it was current
        self.granted = {}  # lease -> TTL, now
        self.began_ms = now_ms()
        self.first_revision = self.revision
        self.writes = {}  # revision -> when it was asked for, and when it was answered
        self.saved_revision = 0  # The last one that an archiver has confirmed.

    @property
    def revision(self):
        return max(self.states)

    @property
    def keys(self):
        return self.states[self.revision]

    @property
    def access(self):
        return self.accesses[self.revision][-1]

    def change_access(self, **changes):
        self.accesses[self.revision].append(self.access._replace(**changes))

    def write(self, asked_ms, puts=(), deletions=()):
        """Apply one transaction; `puts` are (key, value, lease). One that changes nothing takes no revision."""
        revision = self.revision + 1
        keys = {name: key for name, key in self.keys.items() if name not in deletions}
        for name, value, lease in puts:
            old = keys.get(name)
            keys[name] = Key(
                value, old.create_revision if old else revision, revision, old.version + 1 if old else 1, lease
            )
        if keys != self.keys:
            self.accesses[revision] = [self.access]
            self.states[revision] = keys
            self.ttls[revision] = {key.lease: self.granted.get(key.lease) for key in keys.values() if key.lease}
            self.writes[revision] = asked_ms, now_ms()

    def restored(self, revision, access, bumped=0):
        """Return the life of a cluster that is restored to a revision of this one."""
        states = {at: keys for at, keys in self.states.items() if at <= revision}
        ttls = {at: self.ttls[at] for at in states}
        accesses = {at: self.accesses[at] for at in states} | {revision: [*self.accesses[revision], access]}
        if bumped:
            states[bumped], ttls[bumped], accesses[bumped] = states[revision], ttls[revision], [access]
        return Life(states, ttls, accesses)

    def revisions_at(self, time_ms):
        """Return the lowest and the highest revision that it may have had at a time."""
        answered = [revision for revision, (_, answered_ms) in self.writes.items() if answered_ms < time_ms]
        asked = [revision for revision, (asked_ms, _) in self.writes.items() if asked_ms <= time_ms]
        return max(answered, default=self.first_revision), max(asked, default=self.first_revision)
