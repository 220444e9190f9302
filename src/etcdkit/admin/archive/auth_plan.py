"""Chooses the archives of a restore so that its keys get the access control that they had.

Older users and roles would let a deleted user read a later secret. Equal readings (auth_state.py) form a period:

    revision    100         180    200    230        300
    readings    A (full)    A      B      B (full)   B
                |- period A -|     |---- period B ----|

Rules
  * A revision in a period needs a full archive with that state. 210 comes from the history in the one of 230.
  * Between two periods, the change can be before or after the revision. So 190 is refused: nothing has its state.
  * If nothing shows a change, and nothing rules it out, the restore says that it is uncertain. The same holds for
    incremental archives without readings, whose archiver has saved no full one after a change.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import groupby
from typing import Final, NamedTuple

from etcdkit.admin.archive.auth_state import AuthReading, AuthState, find_readings, read_auth_state
from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import NotArchived, last_revision, plan_restore
from etcdkit.admin.archive.lineage import read_compact_revision
from etcdkit.admin.archive.timeline import format_time
from etcdkit.base.invariant import StorageError

ADVICE: Final = "Check users and roles before clients connect"


class AuthPlan(NamedTuple):
    chain: list[Archive]
    doubt: str = ""  # about its access control


class _Period(NamedTuple):
    """The revisions, with both ends, at which the cluster had one state."""

    state: AuthState
    first: int
    last: int
    since_ms: int


def plan_with_auth(archives: Sequence[Archive], revision: int, time_ms: int | None, *, accept_loss: bool) -> AuthPlan:
    """Plan the restore of a revision, as it was at a time or else at its end. Raise NotArchived or StorageError."""
    chain = plan_restore(archives, revision, read_compact_revision)
    known = _Knowledge(archives)
    if plan := known.find_proven(revision, time_ms):
        return plan
    saved = f"it is that of {format_time(chain[0].time_ms)}"
    if not known.shows_change(chain, revision):
        return AuthPlan(chain, f"{saved}, and may have been different at revision {revision}. {ADVICE}")
    if accept_loss:
        return AuthPlan(chain, f"{saved}, and has changed since, perhaps before revision {revision}. {ADVICE}")
    nearest = " or ".join(f"--revision={each}" for each in known.list_nearest(revision))
    raise NotArchived(
        f"users, roles or authentication changed after {chain[0].path.name}, and no full archive is known to have "
        f"those of revision {revision}. So the wrong users could read its keys. "
        f"{f'The nearest points that work: {nearest}. ' if nearest else ''}"
        f"To restore revision {revision} with those of that archive, pass --accept-loss"
    )


class _Knowledge:
    """The readings of one history."""

    def __init__(self, archives: Sequence[Archive]) -> None:
        self._archives = archives
        self._readings: dict[Archive, list[AuthReading]] = {}
        for archive in archives:
            with suppress(StorageError):  # A damaged archive stops only the restores that need it.
                if (readings := find_readings(archive)) is not None:
                    self._readings[archive] = readings
        self._periods = _list_periods(reading for readings in self._readings.values() for reading in readings)

    def find_proven(self, revision: int, time_ms: int | None) -> AuthPlan | None:
        """Return a plan whose state the cluster had at the revision. It may have had several, one after the other."""
        periods = [period for period in self._periods if period.first <= revision <= period.last]
        begun = [period for period in periods if time_ms is None or period.since_ms <= time_ms]
        choices = [*reversed(begun), *(period for period in periods if period not in begun)]
        for period in choices:
            if chain := self._find_chain(period.state, revision):
                if period.state == choices[0].state:
                    return AuthPlan(chain)
                doubt = f"it changed while revision {revision} was current, and the archives lack one side of that"
                return AuthPlan(chain, f"{doubt}. It is that of {format_time(chain[0].time_ms)}. {ADVICE}")
        return None

    def shows_change(self, chain: Sequence[Archive], revision: int) -> bool:
        """Return whether a reading at the revision, or a next one on either side, differs from the full archive."""
        if chain[-1].is_full or chain[-1] not in self._readings:
            return False
        before = [period for period in self._periods if period.first <= revision][-1:]
        after = [period for period in self._periods if period.last >= revision][:1]
        return any(period.state != read_auth_state(chain[0]) for period in (*before, *after))

    def list_nearest(self, revision: int) -> list[int]:
        """Return the nearest revision on each side whose state is proven."""
        ends = {min(end, last_revision(self._archives)) for it in self._periods for end in (it.first, it.last)}
        # If a compaction has removed the beginning of a period from its full archive, that archive is the nearest.
        ends = ends.union(archive.revision for archive in self._archives if archive.is_full)
        sides = (
            sorted((end for end in ends if end < revision), reverse=True),
            sorted(it for it in ends if it > revision),
        )
        found = (next((end for end in side if self.find_proven(end, None)), 0) for side in sides)
        return [end for end in found if end]

    def _find_chain(self, state: AuthState, revision: int) -> list[Archive]:
        full = {archive for archive, found in self._readings.items() if archive.is_full and found[0].state == state}
        if full:
            with suppress(NotArchived):
                usable = [archive for archive in self._archives if archive in full or not archive.is_full]
                return plan_restore(usable, revision, read_compact_revision)
        return []


def _list_periods(readings: Iterable[AuthReading]) -> list[_Period]:
    runs = (list(run) for _, run in groupby(sorted(readings), key=lambda reading: reading.state))
    return [_Period(run[0].state, run[0].revision, run[-1].revision, run[0].time_ms) for run in runs]
