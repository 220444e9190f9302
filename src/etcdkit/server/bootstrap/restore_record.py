"""The file `snap/restore.json`: what a restore tells the first start, and what the restored members have agreed on.

    the restore writes        its revision and time, and whether the start may raise that revision
    the first start adds      its vote, then the outcome, then that the other files have the outcome

The file stays, because a running member tells the outcome to one that starts late. Without the file, as after
upstream's restore, a member starts with the revision and the cluster ID that its files have.

A time is the revision that a clock gives (`revision_bump.read_clock`). `embed.start.agreement_rules` has the agreement.
"""

import json
from dataclasses import asdict, dataclass
from typing import Any, NamedTuple

from etcdkit.base.disk.files import write_atomically
from etcdkit.base.invariant import StorageError
from etcdkit.server.bootstrap.revision_bump import propose_revision
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.storage.files import storage_errors


class Participant(NamedTuple):
    """A member that was there when an outcome was proposed."""

    member_id: int
    ticket: str
    time: int  # its clock then


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreOutcome:
    """How a restored cluster begins."""

    base_id: int  # the cluster ID that follows from the flags and the content (`restored_id`)
    cluster_id: int
    revision: int
    participants: tuple[Participant, ...] = ()

    @property
    def time(self) -> int:
        return max((each.time for each in self.participants), default=0)

    @classmethod
    def decode(cls, fields: dict[str, Any]) -> RestoreOutcome:
        """Raise ValueError, KeyError or TypeError."""
        participants = (Participant(int(id_), str(ticket), int(time)) for id_, ticket, time in fields["participants"])
        return cls(
            **{name: int(fields[name]) for name in ("base_id", "cluster_id", "revision")},
            participants=tuple(participants),
        )


class Ballot(NamedTuple):
    """One attempt to agree. The ticket is that of the member that leads it."""

    number: int = 0
    ticket: str = ""

    @classmethod
    def decode(cls, number: int, ticket: str) -> Ballot:
        return cls(int(number), str(ticket))


@dataclass(frozen=True, slots=True, kw_only=True)
class Vote:
    """A member's part in the agreement. It is on disk before a peer sees it."""

    base_id: int
    ticket: str  # random: it tells this restore of the member from every other
    promised: Ballot = Ballot()
    accepted_in: Ballot = Ballot()  # Invariant: at most `promised`.
    accepted: RestoreOutcome | None = None

    @classmethod
    def decode(cls, fields: dict[str, Any]) -> Vote:
        """Raise ValueError, KeyError or TypeError."""
        return cls(
            base_id=int(fields["base_id"]),
            ticket=str(fields["ticket"]),
            promised=Ballot.decode(*fields["promised"]),
            accepted_in=Ballot.decode(*fields["accepted_in"]),
            accepted=RestoreOutcome.decode(fields["accepted"]) if fields["accepted"] else None,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreRecord:
    revision: int  # after the restore's own bump
    v2_index: int  # the same for the v2 store, before it got the members
    may_raise: bool  # the operator has not chosen the bump
    time: int
    former_time: int = 0  # at which the source's own revision was raised, if it comes from a restore, too
    vote: Vote | None = None
    outcome: RestoreOutcome | None = None
    moved_to: tuple[int, ...] = ()  # the revisions that a start has begun to write
    is_applied: bool = False  # the database and the log have `outcome`

    def describes(self, facts: Facts) -> bool:
        """Return whether the record is that of these files. A script may have put another restore's in their place."""
        revision, log = facts.database.revision, facts.log
        if not (self.is_applied and self.outcome):
            return revision in (self.revision, *self.moved_to)
        return revision == self.outcome.revision and (not log.is_intact or log.cluster_id == self.outcome.cluster_id)

    def find_outcome(self, cluster_id: int) -> RestoreOutcome | None:
        """Return the outcome if it is that of this cluster."""
        return self.outcome if self.outcome and self.outcome.cluster_id == cluster_id else None

    def propose(self, time: int) -> int:
        """Return the revision that this member needs for a first start at `time`."""
        if not self.may_raise:
            return self.revision
        return propose_revision(bumped=self.revision, time=time, former_time=self.former_time)

    def save(self, data_dir: DataDir) -> None:
        with storage_errors(f"cannot write {data_dir.restore_record}"):
            write_atomically(data_dir.restore_record, json.dumps(asdict(self)).encode())


def load_restore_record(data_dir: DataDir) -> RestoreRecord | None:
    """Raise StorageError."""
    try:
        fields = json.loads(data_dir.restore_record.read_bytes())
        return RestoreRecord(
            **{name: int(fields[name]) for name in ("revision", "v2_index", "time", "former_time")},
            may_raise=bool(fields["may_raise"]),
            vote=Vote.decode(fields["vote"]) if fields["vote"] else None,
            outcome=RestoreOutcome.decode(fields["outcome"]) if fields["outcome"] else None,
            moved_to=tuple(map(int, fields["moved_to"])),
            is_applied=bool(fields["is_applied"]),
        )
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise StorageError(f"cannot read {data_dir.restore_record}: {error}. Restore again") from None
