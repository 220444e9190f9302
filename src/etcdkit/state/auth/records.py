"""Stores users and roles in the backend, byte for byte as a Go member does.

    user    name, bcrypt hash, roles sorted by name, options      role    name, permissions sorted by key
    auth    authRevision: counts every change of users, roles and permissions      authEnabled: 0 or 1

Names are bytes, because Go accepts names that are not UTF-8.
"""

from collections.abc import Iterator
from typing import Final

from etcdkit.base.errors import RoleNotFound, UserNotFound
from etcdkit.pb import auth_pb2
from etcdkit.pb.logged import parse_logged
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema import buckets, meta

REVISION_KEY: Final = b"authRevision"
ENABLED_KEY: Final = b"authEnabled"
ENABLED: Final = b"\x01"
DISABLED: Final = b"\x00"


class AuthRecords:
    """Reads and writes the auth buckets."""

    def __init__(self, backend: BucketStore) -> None:
        self._backend = backend

    # -- users

    def find_user(self, name: bytes) -> auth_pb2.User | None:
        value = self._backend.get(buckets.AUTH_USERS, name) if name else None
        return None if value is None else parse_logged(auth_pb2.User, value)

    def get_user(self, name: bytes) -> auth_pb2.User:
        """Raise UserNotFound."""
        user = self.find_user(name)
        if user is None:
            raise UserNotFound
        return user

    def put_user(self, user: auth_pb2.User) -> None:
        self._backend.put(buckets.AUTH_USERS, user.name, user.SerializeToString())

    def delete_user(self, name: bytes) -> None:
        self._backend.delete(buckets.AUTH_USERS, name)

    def users(self) -> Iterator[auth_pb2.User]:
        for _, value in list(self._backend.scan(buckets.AUTH_USERS, b"", None)):
            yield parse_logged(auth_pb2.User, value)

    # -- roles

    def find_role(self, name: bytes) -> auth_pb2.Role | None:
        value = self._backend.get(buckets.AUTH_ROLES, name) if name else None
        return None if value is None else auth_pb2.Role.FromString(value)

    def get_role(self, name: bytes) -> auth_pb2.Role:
        """Raise RoleNotFound."""
        role = self.find_role(name)
        if role is None:
            raise RoleNotFound
        return role

    def put_role(self, role: auth_pb2.Role) -> None:
        self._backend.put(buckets.AUTH_ROLES, role.name, role.SerializeToString())

    def delete_role(self, name: bytes) -> None:
        self._backend.delete(buckets.AUTH_ROLES, name)

    def roles(self) -> Iterator[auth_pb2.Role]:
        """Yield the roles with a name below b"\\xff": upstream's scan, and so its list, ends there."""
        for name, value in list(self._backend.scan(buckets.AUTH_ROLES, b"", None)):
            if name < b"\xff":
                yield auth_pb2.Role.FromString(value)

    # -- the two settings

    def is_enabled(self) -> bool:
        return self._backend.get(buckets.AUTH, ENABLED_KEY) == ENABLED

    def put_enabled(self, *, enabled: bool) -> None:
        self._backend.put(buckets.AUTH, ENABLED_KEY, ENABLED if enabled else DISABLED)

    def revision(self) -> int:
        return meta.decode_u64(self._backend.get(buckets.AUTH, REVISION_KEY))

    def put_revision(self, revision: int) -> None:
        self._backend.put(buckets.AUTH, REVISION_KEY, meta.encode_u64(revision))
