"""--initial-root-password-file: turns authentication on before this member serves a client, or stops the start.

If authentication is off:

    the cluster                                                        the member
    has never had a key, user or role                                  turns it on
    was restored, has not served since, and has no user                turns it on
    has a user root, and has served since its founding or restore      serves: `auth disable` is root's choice
    any other                                                          exits

So a restart never changes the access of a cluster in use. A cluster has served once a member has published its client
URLs; a restore removes those. Turning it on takes four entries: add the user root, add the role root, grant it, enable.

Rules
  * Nothing is remembered outside the replicated state, so any member continues after any kill. The password's hash
    tells these entries from the same steps of an operator.
  * A member publishes itself only when its own state shows that nothing is left to do.
  * Only the leader proposes. A forwarded entry can arrive at any later time, and would then undo an `auth disable`.
    If the leader does nothing, because it lacks the flag or is upstream, this member asks for the leadership.
  * A member without the flag is open until then. If a client writes through it first, those with the flag exit.
  * If members have different passwords, root gets one of them, and the others warn.

The same code runs in `etcd` and in the simulator.
"""

import asyncio
import base64
import logging
from contextlib import suppress
from itertools import islice
from typing import Final

from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.errors import EtcdError, RoleAlreadyExist, Stopped, UserAlreadyExist
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.password_file import read_password
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.pb import rpc_pb2
from etcdkit.server.datadir.facts import RESTORE_TERM
from etcdkit.server.requests.password_hashing import PASSWORD_BYTES_MAX
from etcdkit.server.server import Server
from etcdkit.state.auth.grants import ROOT
from etcdkit.state.auth.records import AuthRecords
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store.user_content import has_user_content

FLAG: Final = "--initial-root-password-file"
POLL_SECONDS: Final = 0.05
# Of a store that was never written, and of its users and roles.
FIRST_REVISION: Final = 1
# Two names of the same bcrypt. Every member, also upstream, accepts both, and makes only the first for its clients.
USUAL_HASH_PREFIX: Final = b"$2a$"
INITIAL_HASH_PREFIX: Final = b"$2b$"

_BOTH_WAYS: Final = (
    "Either enable authentication: start without the flag, run `etcdctl user add root` (or `user passwd root`) and "
    "`etcdctl auth enable`, and set the flag again. Or remove the flag, and the cluster stays open"
)
IN_USE: Final = (
    f"{FLAG} cannot protect this cluster: it has been in use without authentication, "
    f"and its clients would be locked out. {_BOTH_WAYS}"
)
RESTORED_WITH_USERS: Final = (
    f"{FLAG} cannot protect this cluster: the restored data has users, but authentication is off. {_BOTH_WAYS}"
)


def load_password(config: Config, log: logging.Logger) -> bytes | StartError:
    """Return the password, or why there is none. Raise that instead if the member may found a cluster.

    Any other member fails only if its cluster turns out to need the password.
    """
    path = config.initial_root_password_file
    try:
        password = read_password(path)
        _check_password(password, path)
    except (OSError, ValueError) as error:
        reason = f"cannot use {path}: {getattr(error, 'strerror', None) or error}"
        fault = StartError(f"{FLAG}: {error if isinstance(error, NotUtf8Error) else reason}")
        if config.initial_cluster_state == "new" and not config.has_wal:
            raise fault from None
        log_warn(log, str(fault))
        return fault
    text = password.decode()
    if text != text.strip() or not text.isprintable():
        log_warn(log, f"{FLAG}: the password begins or ends with a space, or is not printable; it is used as it is")
    return password


def _check_password(password: bytes, path: str) -> None:
    if not password:
        raise ValueError("its first line is empty")
    if len(password) > PASSWORD_BYTES_MAX:
        raise ValueError(f"the password is longer than {PASSWORD_BYTES_MAX} bytes")
    if b"\r" in password:
        raise ValueError("the password has a carriage return")
    try:
        password.decode()
    except UnicodeDecodeError:  # Nobody could type it. A joining member only repeats a password, so it keeps any bytes.
        raise NotUtf8Error(path) from None


def refuse_restored_users(server: Server) -> None:
    """Raise StartError. Call it before the server starts, so that each retry finds the same.

    After an election, a restored root that this flag once made would look like the first of the entries.
    """
    is_before_election = server.recovered.hard_state.term <= RESTORE_TERM
    if is_before_election and not server.auth.is_enabled and any(AuthRecords(server.backend).users()):
        raise StartError(RESTORED_WITH_USERS)


class InitialRoot:
    """See the top of the file."""

    def __init__(self, server: Server, password: bytes | StartError) -> None:
        self._server = server
        self._password = password
        self._records = AuthRecords(server.backend)
        self._hash = b""
        self._take_over_at: float | None = None
        self._patience_seconds = server.settings.election_timeout_seconds

    async def run(self) -> None:
        """Return when the member may serve clients. Raise Stopped or StartError."""
        while True:
            try:
                if self._server.raft.leader_id and await self._attempt():
                    break
            except Stopped:
                raise
            except EtcdError as error:
                log_info(self._server.log, f"{FLAG}: retrying", error=error.text)
            await asyncio.sleep(POLL_SECONDS)
        await self._report()

    async def _attempt(self) -> bool:
        """Return whether nothing is left to do."""
        await self._server.service.wait_linearizable()
        if not self._is_due():
            self._check_is_protected()
            return True
        if isinstance(self._password, StartError):
            raise self._password
        if self._server.raft.is_leader:
            await self._propose(self._password)
        else:
            self._take_over_when_due()
        return False

    def _is_due(self) -> bool:
        """Return whether some of the entries are missing, and may be added."""
        records = self._records
        if records.is_enabled():
            return False
        users = list(islice(records.users(), 2))
        if not users:
            return not self._has_served() or (records.revision() == FIRST_REVISION and not self._has_had_keys())
        root = users[0]
        if len(users) > 1 or root.name != ROOT or not root.password.startswith(INITIAL_HASH_PREFIX):
            return False
        # Each change of users and roles increases the revision, and so does `auth disable`.
        changes = 1 + (records.find_role(ROOT) is not None) + (ROOT in root.roles)
        return not self._has_served() or records.revision() == FIRST_REVISION + changes

    def _has_served(self) -> bool:
        return any(member.client_urls for member in self._server.membership.get_members())

    def _has_had_keys(self) -> bool:
        server, v2store = self._server, self._server.state.v2store
        return server.store.current_revision > FIRST_REVISION or v2store.has_had_keys or has_user_content(v2store)

    def _check_is_protected(self) -> None:
        """Raise StartError if the cluster is open, and root has not chosen that."""
        if self._records.is_enabled():
            return
        if not self._has_served():
            raise StartError(RESTORED_WITH_USERS)
        if self._records.find_user(ROOT) is None:
            raise StartError(IN_USE)

    async def _propose(self, password: bytes) -> None:
        server = self._server
        if not self._hash:
            self._hash = INITIAL_HASH_PREFIX + (await server.passwords.hash(password)).removeprefix(USUAL_HASH_PREFIX)
        term = server.raft.term
        for kind, request in (
            # It changes nothing. Its result shows that this member has applied its whole log.
            (kinds.AUTH_ROLE_LIST, rpc_pb2.AuthRoleListRequest()),
            (kinds.AUTH_USER_ADD, rpc_pb2.AuthUserAddRequest(name=ROOT, hashedPassword=base64.b64encode(self._hash))),
            (kinds.AUTH_ROLE_ADD, rpc_pb2.AuthRoleAddRequest(name=ROOT)),
            (kinds.AUTH_USER_GRANT_ROLE, rpc_pb2.AuthUserGrantRoleRequest(user=ROOT, role=ROOT)),
            (kinds.AUTH_ENABLE, rpc_pb2.AuthEnableRequest()),
        ):
            if not (server.raft.is_leader and server.raft.term == term and self._is_due()):
                return
            with suppress(UserAlreadyExist, RoleAlreadyExist):
                await server.service.call_as_leader(kind, request)
        log_info(server.log, f"{FLAG}: created the user root, and enabled authentication")

    def _take_over_when_due(self) -> None:
        server, now = self._server, self._server.environment.loop.time()
        if self._take_over_at is None:
            self._take_over_at = now + self._patience_seconds
        elif now >= self._take_over_at:
            log_info(server.log, f"{FLAG}: the leader has not enabled authentication; asking for the leadership")
            server.raft.transfer_leader(server.member_id)
            server.raft_loop.schedule()
            # Otherwise members with slow disks could interrupt each other for ever.
            self._take_over_at, self._patience_seconds = None, 2 * self._patience_seconds

    async def _report(self) -> None:
        server = self._server
        if not self._records.is_enabled():
            text = f"{FLAG} has no effect, because the cluster has a user root; authentication is off"
            log_warn(server.log, text, advice="to turn it on, run `etcdctl auth enable`")
            return
        known = self._records.get_user(ROOT).password
        # After `user passwd`, the file is expected to be outdated.
        if known.startswith(INITIAL_HASH_PREFIX) and known != self._hash and isinstance(self._password, bytes):
            if not await server.passwords.matches(self._password, known):
                log_warn(server.log, f"{FLAG}: root has another password, which it got first; this one is ignored")
