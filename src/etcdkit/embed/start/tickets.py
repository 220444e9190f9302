"""Tickets: the proof that a disk has been empty since the cluster was founded.

The ids of founding members follow from the flags, so a member without data cannot tell from them whether it has voted
and acknowledged writes before. Therefore it writes a random ticket to its empty disk, and shows it to the others. A
founder keeps the tickets that it saw. A member that finds its own ticket among them has not lost any data.
The cluster's id is a hash of these tickets, so other disks found another cluster, also with the same flags.

Without --auto-join, a founder needs its ticket only for that hash, and keeps it in memory (founder_rules.py).

Rules
  * The ticket is in `member/`, so that it is lost together with the data.
  * The founders' tickets are on disk before the log is: a founder can tell the others, also after a crash.
  * A member gives up its own ticket before it takes part in raft.
"""

import hashlib
import json
import random
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, Protocol

from etcdkit.base.disk.files import sync_directory, write_atomically
from etcdkit.base.ids import format_id
from etcdkit.base.invariant import StorageError
from etcdkit.embed.settings.errors import StartError

FILE_NAME: Final = "auto-join.json"


@dataclass(frozen=True, slots=True)
class Tickets:
    own: str = ""  # empty once this member has data
    founders: tuple[str, ...] = ()  # of all listed members at the founding; empty if this member joined later
    version: str = ""  # with which it joined: a crash may come before its store knows the cluster's version
    cluster_id: int = 0  # of the founding, before the log has it; later that of the log, which may be on another disk
    former_cluster: str = ""  # why this founder must not serve; see auto_join/former_cluster.py


class SecondCluster(StartError):
    """This member has founded a cluster although `former` exists."""

    def __init__(self, former: str) -> None:
        super().__init__(
            f"--auto-join: this member has founded a second cluster: it is also a member of {former}, which "
            "--initial-cluster did not list completely. To return there, move the data directory away, list all "
            "members, and start again; what was written here is not in that cluster. To keep this cluster instead, "
            f"stop the members of the other one, and delete member/{FILE_NAME} in the data directory"
        )


class TicketStore(Protocol):
    def load(self) -> Tickets: ...

    def save(self, tickets: Tickets, /) -> None:
        """Replace the tickets, atomically and durably. Raise OSError."""


class TicketFile:
    """The TicketStore in a member's folder."""

    def __init__(self, member_path: Path) -> None:
        self._path = member_path / FILE_NAME

    def load(self) -> Tickets:
        """Return the tickets. A corrupt file counts as none, which is safe: without a ticket, no id is taken."""
        try:
            return self.load_intact()
        except StorageError:
            return Tickets()

    def load_intact(self) -> Tickets:
        """Raise StorageError if the file is corrupt: it may have said that this member must not serve."""
        try:
            record = json.loads(self._path.read_bytes())
            return Tickets(
                str(record["ticket"]),
                tuple(map(str, record["founders"])),
                str(record["version"]),
                # Files of earlier releases lack these two.
                int(record.get("cluster_id", "0"), 16),
                str(record.get("former_cluster", "")),
            )
        except FileNotFoundError, NotADirectoryError:
            return Tickets()
        except ValueError, KeyError, TypeError:
            raise StorageError(
                f"{self._path} is corrupt, so this member does not know whether it has bootstrapped a second cluster. "
                "If its log has never said so, delete the file"
            ) from None

    def save(self, tickets: Tickets) -> None:
        folder = self._path.parent
        for each in (folder.parent, folder):
            each.mkdir(mode=0o700, parents=True, exist_ok=True)
        record = {"ticket": tickets.own, "founders": tickets.founders, "version": tickets.version}
        record |= {"cluster_id": format_id(tickets.cluster_id), "former_cluster": tickets.former_cluster}
        write_atomically(self._path, json.dumps(record).encode())
        sync_directory(folder.parent)


def draw_ticket(rng: random.Random) -> str:
    return f"{rng.getrandbits(128):032x}"


def hash_tickets(tickets: Iterable[str]) -> int:
    """Return 64 bits for a cluster ID."""
    return int(hashlib.sha256(" ".join(tickets).encode(errors="surrogatepass")).hexdigest()[:16], 16)


def give_up_ticket(store: TicketStore, cluster_id: int = 0) -> None:
    """The member has a log now, of `cluster_id` if that is given. If it loses that, its ticket must prove nothing."""
    tickets = store.load()
    if (settled := replace(tickets, own="", cluster_id=cluster_id or tickets.cluster_id)) != tickets:
        store.save(settled)
