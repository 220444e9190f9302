"""Downgrade requests: validate, enable or cancel a downgrade of the cluster by one minor version.

    validate   check that the target is one minor version below the cluster's, and that no downgrade is enabled
    enable     the same check, then a proposal: from now on members of the target version may start
    cancel     a proposal that disables the downgrade

The downgrade's state is in the cluster membership, and in the backend's bucket `cluster`. Each request reads it after a
linearizable read, to see the latest changes. `downgrade_monitor` ends a downgrade that is complete.

etcd 3.5 applies enable and cancel but never answers them: the client gets a timeout after seven seconds. We answer them
as etcd 3.6 does.

Upstream: EtcdServer.Downgrade.
"""

import logging
import re
from collections.abc import Awaitable
from typing import Any, Final, Protocol

from etcdkit.base.errors import (
    ClusterVersionUnavailable,
    DowngradeInProcess,
    EtcdError,
    InvalidDowngradeTargetVersion,
    NoInflightDowngrade,
    WrongDowngradeVersionFormat,
)
from etcdkit.base.log import log_warn
from etcdkit.pb import membership_pb2
from etcdkit.server.requests.recheck import Recheck
from etcdkit.state.members import ClusterMembership
from etcdkit.state.members.versions import MinorVersion, parse_version
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo

INT64_MAX: Final = (1 << 63) - 1
# As go-semver parses it: numbers may have leading zeros and must fit an int64; the text after - or + may be empty.
_NUMBER: Final = r"0*(\d{1,19})"
_SEMVER: Final = re.compile(rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}(?:-[0-9A-Za-z.-]*)?(?:\+[0-9A-Za-z.-]*)?", re.ASCII)


class Proposer(Protocol):
    """The service. Both raise EtcdError."""

    async def wait_linearizable(self) -> object: ...

    def call(self, kind: int, request: Any, auth_info: AuthInfo | None = None) -> Awaitable[object]: ...


class Downgrades:
    """The three downgrade requests. Each returns the cluster's version, and raises EtcdError."""

    def __init__(self, proposer: Proposer, membership: ClusterMembership, log: logging.Logger) -> None:
        self._proposer = proposer
        self._membership = membership
        self._log = log

    async def validate(self, version: str, recheck: Recheck) -> str:
        await self._check(version, recheck)
        return self._shown_version()

    async def enable(self, version: str, auth_info: AuthInfo | None = None, *, recheck: Recheck) -> str:
        try:
            target = await self._check(version, recheck)
            await self._set(membership_pb2.DowngradeInfoSetRequest(enabled=True, ver=target.full.encode()), auth_info)
        except EtcdError as error:
            log_warn(self._log, "reject downgrade request", error=error.text)
            raise
        return self._shown_version()

    async def cancel(self, auth_info: AuthInfo | None = None, *, recheck: Recheck) -> str:
        await self._proposer.wait_linearizable()
        recheck()
        if self._membership.downgrade_target:
            await self._set(membership_pb2.DowngradeInfoSetRequest(enabled=False), auth_info)
        elif self._membership.behavior.refuses_needless_cancel:
            raise NoInflightDowngrade
        return self._shown_version()

    def _shown_version(self) -> str:
        version = self._membership.version
        return version.removesuffix(".0") if self._membership.behavior.has_short_downgrade_version else version

    async def _check(self, version: str, recheck: Recheck) -> MinorVersion:
        target = parse_target(version)
        await self._proposer.wait_linearizable()
        recheck()
        if not self._membership.version:
            raise ClusterVersionUnavailable(code=self._membership.behavior.not_capable_code)
        current = parse_version(self._membership.version)
        if target != (current.major, current.minor - 1):
            raise InvalidDowngradeTargetVersion
        if self._membership.downgrade_target:
            raise DowngradeInProcess
        return target

    async def _set(self, request: membership_pb2.DowngradeInfoSetRequest, auth_info: AuthInfo | None) -> None:
        await self._proposer.call(kinds.DOWNGRADE_INFO_SET, request, auth_info)


def parse_target(text: str) -> MinorVersion:
    """Return major and minor of `3.4` or `3.4.1`. Raise WrongDowngradeVersionFormat."""
    match = _SEMVER.fullmatch(text) or _SEMVER.fullmatch(f"{text}.0")
    if match is None or max(map(int, match.groups())) > INT64_MAX:
        raise WrongDowngradeVersionFormat
    return MinorVersion(int(match[1]), int(match[2]))
