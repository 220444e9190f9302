"""The file `member/former-members.json`: the peer URLs of the cluster that a restore without --initial-cluster copied.

The first start reads it (`embed.start.restored`), and notes there if it has found a second copy at one of these URLs.
"""

import json
from contextlib import suppress
from dataclasses import asdict, dataclass, field

from etcdkit.base.disk.files import write_atomically
from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.state.members import Member
from etcdkit.storage.bolt.rewrite import Source
from etcdkit.storage.files import storage_errors
from etcdkit.storage.schema import buckets


@dataclass(frozen=True, slots=True)
class FormerMembers:
    peer_urls: list[list[str]] = field(default_factory=list)  # of each member
    second_copy_url: str = ""

    def save(self, data_dir: DataDir) -> None:
        with storage_errors(f"cannot write {data_dir.former_members}"):
            write_atomically(data_dir.former_members, json.dumps(asdict(self)).encode())


def note_former_members(source: Source, data_dir: DataDir) -> None:
    """Write the file, if the source had several members."""
    peer_urls: list[list[str]] = []
    for items in source.iterate(buckets.NAMES[buckets.MEMBERS]):
        for _, record in items:
            with suppress(ValueError, KeyError, TypeError):  # a rescue may have left a corrupt one
                peer_urls.append(list(Member.from_json(record).peer_urls))
    if len(peer_urls) > 1:
        FormerMembers(peer_urls).save(data_dir)


def load_former_members(data_dir: DataDir) -> FormerMembers:
    """Raise StorageError."""
    try:
        return FormerMembers(**json.loads(data_dir.former_members.read_bytes()))
    except FileNotFoundError:
        return FormerMembers()
    except (OSError, ValueError, TypeError) as error:
        raise StorageError(f"cannot read {data_dir.former_members}: {error}. Restore again") from None
