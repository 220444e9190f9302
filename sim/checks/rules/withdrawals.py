"""Streams whose access is withdrawn: each ends before the next entry is applied, and no other stream ends.

Each member keeps a stream open for each range that the user may read, and one without a user while authentication is
off. They have the API's guard, but send nothing: an open stream would get the next event. After each entry and each
snapshot, the member notes which are open and which have ended. After the run, the model must agree.
"""

from functools import partial
from typing import Final, NamedTuple

from etcdkit.base.errors import EtcdError
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.read_access import ReadAccess
from etcdkit.state.request.auth_info import AuthInfo
from sim.checks.auth_model import USER, AuthModel, Use
from sim.checks.rules.access import RANGES
from sim.workloads.requests import READ

ANONYMOUS: Final = b""


class _Stream(NamedTuple):
    user: bytes
    ranges: tuple[tuple[bytes, bytes], ...]
    has_token: bool  # otherwise a certificate, for which the password does not matter


class Sighting(NamedTuple):
    """A stream at one state of a member's users."""

    stream: _Stream
    opened_revision: int
    revision: int
    is_enabled: bool
    is_open: bool


class GuardedStreams:
    """Those of one member, until it stops."""

    def __init__(self, auth: AuthStore, sightings: set[Sighting]) -> None:
        self._auth = auth
        self._sightings = sightings
        self._unsynced: list[Sighting] = []
        self._open: dict[_Stream, int] = {}  # the auth revision at which each was opened
        self._state = (0, False)

    def look(self) -> None:
        auth = self._auth
        if self._state == (auth.revision, auth.is_enabled):
            return
        self._state = auth.revision, auth.is_enabled
        self._unsynced += [Sighting(*each, *self._state, is_open=True) for each in self._open.items()]
        for stream in self._list_permitted():
            if stream not in self._open:
                self._open[stream] = auth.revision
                access = ReadAccess(
                    auth,
                    partial(AuthInfo, stream.user, auth.revision),
                    partial(list, stream.ranges),
                    has_token=stream.has_token,
                )
                auth.open_streams.add(access.check, partial(self._end, stream))

    def report(self) -> None:
        """All that the member has applied is durable."""
        self._sightings.update(self._unsynced)
        self._unsynced.clear()

    def _list_permitted(self) -> list[_Stream]:
        if not self._auth.is_enabled:
            return [_Stream(ANONYMOUS, RANGES, has_token=False)]
        try:
            grants = self._auth.get_grants(USER)
        except EtcdError:
            return []
        ranges = tuple([keys for keys in RANGES if grants.is_root or grants.allow_read(*keys)])
        single = [_Stream(USER, (keys,), has_token=True) for keys in ranges]
        return [*single, _Stream(USER, ranges, has_token=False)] if ranges else []

    def _end(self, stream: _Stream, error: EtcdError) -> None:
        auth = self._auth
        self._unsynced.append(Sighting(stream, self._open.pop(stream), auth.revision, auth.is_enabled, is_open=False))


def check_sightings(sightings: set[Sighting], model: AuthModel) -> list[str]:
    """Return the faults, after the run."""
    return [
        f"a stream {'outlives its access' if each.is_open else 'ends although its access lasts'}: {each}"
        for each in sorted(sightings)
        if each.is_open != _has_access(each, model)
    ]


def _has_access(sighting: Sighting, model: AuthModel) -> bool:
    if not sighting.is_enabled:
        return True
    stream, now = sighting.stream, model.get_past(sighting.revision, is_enabled=True)
    at_login = model.get_past(sighting.opened_revision, is_enabled=True)
    if stream.has_token and now.find_password(stream.user) != at_login.find_password(stream.user):
        return False
    return not now.check((stream.user, sighting.revision), [Use(READ, *keys) for keys in stream.ranges])
