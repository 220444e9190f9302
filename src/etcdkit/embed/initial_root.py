"""--initial-root-password-file: turns authentication on in a new cluster, before this member serves a client.

    the entries    add the user root, add the role root, grant it, enable authentication
    each member    waits until its own state shows that the cluster is no longer new; only then it publishes itself

Rules
  * Nothing is remembered outside the replicated state, so any member continues after any kill. The password's hash
    tells these entries from the same steps of an operator.
  * Only the leader proposes. A forwarded entry can arrive at any later time, and would then undo an `auth disable`.
    If the leader does nothing, because it lacks the flag or is upstream, this member asks for the leadership.
  * A member without the flag is open until then. If a client writes through it first, the cluster stays open.
  * A cluster that has been in use stays as it is, and the start warns if it is open. In use means that it has ever had
    a key, user or role, has a lease, or has had its revision bumped; or that this member has served without the flag,
    or was added later.
  * If members have different passwords, root gets one of them, and the others warn.

The same code runs in `etcd` and in the simulator.
"""

from __future__ import annotations

import asyncio
import base64
import logging
from contextlib import suppress
from typing import Final

from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.base.errors import EtcdError, RoleAlreadyExist, Stopped, UserAlreadyExist
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.password_file import read_password
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.pb import rpc_pb2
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


def load_password(config: Config, log: logging.Logger) -> bytes | StartError:
    """Return the password, or why there is none. Raise that instead if the member may found a cluster.

    Any other member fails only if its cluster turns out to be new: like the other --initial flags, this one must not
    stop a cluster that is in use.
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
        if not self._is_new():
            return True
        if isinstance(self._password, StartError):
            raise self._password
        if self._server.raft.is_leader:
            await self._propose(self._password)
        else:
            self._take_over_when_due()
        return False

    def _is_new(self) -> bool:
        """Return whether the cluster has only some of the entries, and has not been in use before the first."""
        records = self._records
        own = self._server.membership.find_member(self._server.member_id)
        # With the flag, a member publishes its client URLs only afterwards. So this one has served without it.
        if records.is_enabled() or own is None or own.client_urls:
            return False
        root = records.find_user(ROOT)
        if root is None:
            return records.revision() == FIRST_REVISION and not self._was_used(is_named=bool(own.name))
        # Each change of users and roles increases the revision, and so does `auth disable`.
        changes = 1 + (records.find_role(ROOT) is not None) + (ROOT in root.roles)
        return root.password.startswith(INITIAL_HASH_PREFIX) and records.revision() == FIRST_REVISION + changes

    def _was_used(self, *, is_named: bool) -> bool:
        """Return whether a client has stored something, or has added this member. Only founders begin with a name."""
        server, v2store = self._server, self._server.state.v2store
        if server.store.current_revision > FIRST_REVISION or len(server.state.lessor):
            return True
        if v2store.has_had_keys or has_user_content(v2store):
            return True
        return not is_named and any(member.client_urls for member in server.membership.get_members())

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
            if not (server.raft.is_leader and server.raft.term == term and self._is_new()):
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
            text = f"{FLAG} has no effect, because the cluster has been in use; authentication is off"
            log_warn(server.log, text, advice="to turn it on, run `etcdctl user add root` and `etcdctl auth enable`")
            return
        known = self._records.get_user(ROOT).password
        # After `user passwd`, the file is expected to be outdated.
        if known.startswith(INITIAL_HASH_PREFIX) and known != self._hash and isinstance(self._password, bytes):
            if not await server.passwords.matches(self._password, known):
                log_warn(server.log, f"{FLAG}: root has another password, which it got first; this one is ignored")
