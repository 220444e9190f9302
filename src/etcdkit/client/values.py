"""Values that the client returns: plain and immutable."""

from typing import Literal, NamedTuple

# What a role may do with keys.
# Not `type` statements: `typing.get_args` must list the choices.
PermissionKind = Literal["READ", "WRITE", "READWRITE"]
# By what `scan` sorts.
Order = Literal["key", "create", "mod", "version", "value"]


class KeyValue(NamedTuple):
    """A key as it was at one revision. `lease` is the id of its lease, 0 for none."""

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    lease: int

    @property
    def name(self) -> str:
        """The key as text."""
        return self.key.decode()

    @property
    def text(self) -> str:
        """The value as text. Raise UnicodeDecodeError if it is none."""
        return self.value.decode()


class FolderEntry(NamedTuple):
    """A whole key, or a folder: a prefix that ends with the separator, and stands for all keys below it."""

    key: bytes
    is_folder: bool

    @property
    def name(self) -> str:
        """The key or the prefix as text."""
        return self.key.decode()


class Event(NamedTuple):
    """A change. After a deletion `kv` has only the key, and the revision of the deletion as `mod_revision`."""

    kv: KeyValue
    is_delete: bool
    previous: KeyValue | None  # only if the watch asked for it, and the key existed

    @property
    def is_create(self) -> bool:
        return not self.is_delete and self.kv.version == 1


class Member(NamedTuple):
    """A member of the cluster. Before its first start it has no name and no client URLs."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    is_learner: bool


class Status(NamedTuple):
    """What one member says of itself. Sizes in bytes; ids are those of `Member`."""

    member_id: int
    version: str
    db_size: int
    db_size_in_use: int
    leader_id: int
    raft_term: int
    raft_index: int
    raft_applied_index: int
    is_learner: bool
    errors: tuple[str, ...]


class Alarm(NamedTuple):
    """A raised alarm; `name` is NOSPACE or CORRUPT."""

    member_id: int
    name: str


class Permission(NamedTuple):
    """What a role may do with a key, or with all from `key` up to `range_end`."""

    kind: PermissionKind
    key: bytes
    range_end: bytes
