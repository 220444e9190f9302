"""Chooses the requests of one client.

Values are unique, so that no two writes look alike. Compares use the state that this client saw last: some are true.
"""

import random
from dataclasses import replace
from typing import Final

from etcdkit.state.request import proposal as kinds
from sim.checks.auth_model import ROLE, ROOT, SETUP, USER
from sim.settings import Settings
from sim.workloads.key_workload import KeyWorkload
from sim.workloads.requests import (
    ALL_KEYS,
    READ,
    READ_WRITE,
    WRITE,
    AlarmCall,
    AuthChange,
    ClientOperation,
    Compact,
    LeaseGrant,
    LeaseQuery,
    LeaseRevoke,
    Put,
    Renew,
    Request,
    V2Call,
)
from sim.world.clock import Schedule

# Longest TTL of v2 keys; the leader removes expired ones every half second.
V2_TTL_SECONDS_MAX: Final = 2.0
# With a few of them, the v2 store of a snapshot is encoded in several turns.
LARGE_V2_VALUE_BYTES: Final = 4000
# They overlap, touch and leave gaps. No two have the same start: etcd may then keep both versions of a permission.
PERMITTED_RANGES: Final = (
    *((b"k0", b""), (b"k1", b"k3"), (b"k2", b"k4"), (b"k3", b""), (b"k4", b"k5"), (b"k5", ALL_KEYS)),
    *((b"k", b"k2"), (b"other", b"p"), (b"other0", b""), (ALL_KEYS, ALL_KEYS)),
)
OTHER_ROLE: Final = b"s"
INVALID_CHANGES: Final = (
    *(AuthChange(kinds.AUTH_USER_ADD), AuthChange(kinds.AUTH_ROLE_ADD)),
    *[
        AuthChange(kinds.AUTH_ROLE_GRANT_PERMISSION, role=ROLE, key=key, end=end)
        for key, end in ((b"", b""), (b"", b"k"), (b"k3", b"k3"), (b"k4", b"k1"))
    ],
)
# After these steps, the user may do something, but not everything.
FIRST_STEPS: Final = (
    *SETUP,
    AuthChange(kinds.AUTH_ROLE_GRANT_PERMISSION, role=ROLE, key=b"k", end=b"k2"),
    AuthChange(kinds.AUTH_ENABLE),
)


class Workload:
    """See the top of the file. `operations`: those of all clients so far."""

    def __init__(
        self, number: int, schedule: Schedule, rng: random.Random, settings: Settings, operations: list[ClientOperation]
    ) -> None:
        self._schedule = schedule
        self._rng = rng
        self._settings = settings
        self._operations = operations
        self._leases: list[int] = []  # those that it asked for
        self._keys = KeyWorkload(rng, settings, operations, self._leases)
        self._seen_v2: dict[str, str] = {}
        self._setup = list(FIRST_STEPS) if number == 0 and settings.auth_share else []  # not answered yet
        self.is_keeper = settings.lease_share > 0 and settings.has_lease_keepers and number % 3 == 1

    def adopt_leases(self) -> None:
        """Use the leases of all clients."""
        self._leases[:] = [each.request.lease for each in self._operations if isinstance(each.request, LeaseGrant)]

    def learn(self, operation: ClientOperation) -> None:
        """An operation has its response."""
        request = operation.request
        if self._setup and request == self._setup[0]:
            del self._setup[0]
        elif isinstance(request, V2Call) and operation.response[0] == "v2":
            self._seen_v2[request.key] = operation.response[2] or ""
        if operation.response[0] != "error":
            self._keys.learn(operation)

    def choose(self) -> Request:
        rng, settings = self._rng, self._settings
        if self._setup:
            return self._setup[0]
        if self.is_keeper:
            return self._keep_alive()
        if settings.auth_share and rng.random() < settings.auth_share:
            return rng.choices((self._auth_change, self._password_request, self._invalid_change), (7, 2, 1))[0]()
        if settings.lease_share and rng.random() < settings.lease_share:
            return self._lease_request()
        if settings.alarm_share and rng.random() < settings.alarm_share:
            return AlarmCall(is_raised=rng.random() < 0.3, member=rng.choice((1, 1, 1, 2)))
        if settings.v2_share and rng.random() < settings.v2_share:
            return self._v2_request()
        if rng.random() < settings.compaction_share:
            return Compact(self._keys.choose_revision())
        return self._keys.choose_read() if rng.random() < settings.read_share else self._keys.choose_write()

    def _auth_change(self) -> AuthChange:
        rng, dice = self._rng, self._rng.random()
        role = rng.choice((ROLE, ROLE, ROLE, OTHER_ROLE))
        if dice < 0.2:
            return AuthChange(kinds.AUTH_ENABLE if dice < 0.13 else kinds.AUTH_DISABLE)
        if dice < 0.7:
            key, end = rng.choice(PERMITTED_RANGES)
            grant = AuthChange(kinds.AUTH_ROLE_GRANT_PERMISSION, role=role, key=key, end=end)
            if dice < 0.55:
                return replace(grant, access=rng.choice((READ, WRITE, READ_WRITE)))
            return replace(grant, kind=kinds.AUTH_ROLE_REVOKE_PERMISSION)
        # Root's own user and role can be taken away only while authentication is off.
        user, role = rng.choice((*[(USER, role)] * 4, (USER, ROOT), (ROOT, ROOT), (ROOT, role)))
        if dice < 0.88:
            add_user = AuthChange(kinds.AUTH_USER_ADD, user, password=rng.choice((b"", self._make_password())))
            grant = AuthChange(kinds.AUTH_USER_GRANT_ROLE, user, role)
            return rng.choice((add_user, AuthChange(kinds.AUTH_ROLE_ADD, role), grant, grant))
        removals = (AuthChange(kinds.AUTH_USER_DELETE, user), AuthChange(kinds.AUTH_ROLE_DELETE, role))
        return rng.choice((*removals, AuthChange(kinds.AUTH_USER_REVOKE_ROLE, user, role)))

    def _password_request(self) -> AuthChange:
        kind = self._rng.choice((kinds.AUTHENTICATE, kinds.AUTHENTICATE, kinds.AUTH_USER_CHANGE_PASSWORD))
        return AuthChange(kind, self._rng.choice((USER, USER, USER, ROOT)), password=self._make_password())

    def _make_password(self) -> bytes:
        return b"p%d" % len(self._operations)

    def _invalid_change(self) -> AuthChange:
        return self._rng.choice(INVALID_CHANGES)

    def _keep_alive(self) -> LeaseGrant | Renew:
        """Renew a lease, nearly always. Such a client also stays with a leader that was cut off."""
        if not self._leases or self._rng.random() < 0.1:
            return self._grant()
        return Renew(self._leases[-1], is_periodic=self._rng.random() < 0.3)

    def _grant(self) -> LeaseGrant:
        self._leases.append(len(self._operations) + 1)
        return LeaseGrant(self._leases[-1], self._rng.randrange(1, 5))

    def _lease_request(self) -> Request:
        rng, dice = self._rng, self._rng.random()
        if not self._leases or dice < 0.15:
            return self._grant()
        lease = rng.choice(self._leases[-3:])
        if dice < 0.4:
            return Put(self._keys.choose_key(), self._keys.make_value(), lease)
        if dice < 0.47:
            return LeaseRevoke(lease)
        return LeaseQuery(rng.choice((lease, self._leases[0]))) if dice < 0.62 else Renew(lease)

    def _v2_request(self) -> V2Call:
        key, dice = self._keys.choose_key().decode(), self._rng.random()
        if dice < 0.3:
            return V2Call("QGET", key)
        if dice < 0.4:
            return V2Call("DELETE", key)
        # Without a previous value it is a plain set, no compare-and-swap.
        previous = self._seen_v2.get(key, "") if dice < 0.7 else ""
        expires_ns = 0
        if self._rng.random() < 0.4:
            expires_ns = self._schedule.wall_ns() + int(self._rng.random() * V2_TTL_SECONDS_MAX * 10**9)
        value = f"v{len(self._operations)}".ljust(LARGE_V2_VALUE_BYTES if self._settings.large_value_share else 0, ".")
        return V2Call("PUT", key, value, previous, expires_ns)
