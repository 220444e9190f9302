"""Version check before joining: at least one member has a cluster version in the allowed range, and none outside it.

    usually                      3.0 .. our own version
    during a downgrade           the minor version after ours: the cluster still has it, and is going down to ours

With `--behave-as=auto`, our own version is that of the cluster.
Members that do not answer are ignored: they may be down.

Upstream: server/etcdserver/cluster_util.go (isCompatibleWithCluster).
"""

import json
import logging
import re
from collections.abc import Sequence
from typing import Final, Protocol

from etcdkit.base.behavior import AUTO, BEHAVIORS, Behavior
from etcdkit.base.go.text import FALSE_TEXTS, TRUE_TEXTS
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.state.members import Member
from etcdkit.state.members.versions import behavior_of
from etcdkit.transport.http1.fetch import HttpAnswer, fetch

VERSION_PATH: Final = "/version"
DOWNGRADE_PATH: Final = "/downgrade/enabled"
# Upstream's version.MinClusterVersion.
CLUSTER_VERSION_MIN: Final = (3, 0, 0)
# Upstream limits only the time to connect; a member that takes longer than this counts as down.
ASK_SECONDS_MAX: Final = 10.0
_VERSION: Final = re.compile(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})(?:[-+].*)?", re.ASCII)

type Version = tuple[int, int, int]


class Ask(Protocol):
    """One GET request to another member: `transport.http1.fetch`, with TLS if configured. Raises OSError."""

    async def __call__(self, url: str, *, timeout_seconds: float | None) -> HttpAnswer: ...


async def choose_version(
    members: Sequence[Member], member_id: int, behave_as: str, log: logging.Logger, ask: Ask = fetch
) -> Behavior | None:
    """Return the version with which `member_id` joins the others; None if it may not."""
    others = [member for member in members if member.id != member_id]
    texts = [(member, await _ask_cluster_version(member, log, ask)) for member in others]
    newest = max(filter(None, (parse_version(text or "") for _, text in texts)), default=CLUSTER_VERSION_MIN)
    behavior = behavior_of(_text(newest)) if behave_as == AUTO else BEHAVIORS[behave_as]
    is_downgrading = await _ask_downgrade(others, log, ask)
    if _are_in_range(texts, *allowed_range(behavior, is_downgrading=is_downgrading), log):
        return behavior
    if is_downgrading:
        log_warn(log, "a downgrade is enabled; add the member when it has ended, or after `etcdctl downgrade cancel`")
    elif (name := f"{newest[0]}.{newest[1]}") in BEHAVIORS:
        log_warn(log, f"the cluster has version {name}; join it with --behave-as=auto or --behave-as={name}")
    return None


async def has_cluster_version(url: str, ask: Ask) -> bool:
    """Return whether a peer reports its cluster's version, which the first leader decides."""
    try:
        answer = await ask(url + VERSION_PATH, timeout_seconds=ASK_SECONDS_MAX)
        return parse_version(json.loads(answer.body)["etcdcluster"]) is not None
    except OSError, ValueError, KeyError, TypeError:
        return False


def _are_in_range(
    texts: Sequence[tuple[Member, str | None]], lowest: Version, highest: Version, log: logging.Logger
) -> bool:
    found = False
    for member, text in texts:
        if text is None:
            continue
        version = parse_version(text)
        if version is None:
            log_warn(log, "failed to parse cluster version of remote member", **_said(member, text))
            continue
        if version < lowest:
            minimum = {"minimum_cluster_version_supported": _text(lowest)}
            log_warn(
                log, "cluster version of remote member is not compatible; too low", **_said(member, text), **minimum
            )
            return False
        if version > highest:
            maximum = {"maximum_cluster_version_supported": _text(highest)}
            log_warn(
                log, "cluster version of remote member is not compatible; too high", **_said(member, text), **maximum
            )
            return False
        found = True
    return found


def allowed_range(behavior: Behavior, *, is_downgrading: bool) -> tuple[Version, Version]:
    """Return the lowest and the highest cluster version that this version can join."""
    own = parse_version(behavior.cluster_version)
    assert own is not None
    if is_downgrading:
        next_one = (own[0], own[1] + 1, 0)
        return next_one, next_one
    return CLUSTER_VERSION_MIN, own


def parse_version(text: str) -> Version | None:
    """Return the numbers of `major.minor.patch`, or None."""
    match = _VERSION.fullmatch(text)
    return None if match is None else (int(match[1]), int(match[2]), int(match[3]))


def _said(member: Member, text: str) -> dict[str, str]:
    return {"remote_member_id": format_id(member.id), "remote_member_cluster_version": text}


def _text(version: Version) -> str:
    return ".".join(map(str, version))


async def _ask_cluster_version(member: Member, log: logging.Logger, ask: Ask) -> str | None:
    """Return the cluster version that `member` reports; None if it does not answer."""
    for url in member.peer_urls:
        body = await _ask(member, url + VERSION_PATH, log, ask)
        if body is None:
            continue
        try:
            record = json.loads(body)
            return str(record.get("etcdcluster", ""))
        except (ValueError, AttributeError) as error:
            _warn(log, "failed to unmarshal response", member, url + VERSION_PATH, error)
    log_warn(log, "failed to get version", remote_member_id=format_id(member.id))
    return None


async def _ask_downgrade(members: Sequence[Member], log: logging.Logger, ask: Ask) -> bool:
    """Return whether a downgrade is in progress. One answer is enough, because it is linearizable."""
    for member in members:
        for url in member.peer_urls:
            body = await _ask(member, url + DOWNGRADE_PATH, log, ask)
            text = None if body is None else body.decode("latin-1")
            if text in TRUE_TEXTS or text in FALSE_TEXTS:
                return text in TRUE_TEXTS
            if text is not None:
                error = ValueError(f"strconv.ParseBool: parsing {json.dumps(text)}: invalid syntax")
                _warn(log, "failed to convert response", member, url + DOWNGRADE_PATH, error)
        log_warn(log, "failed to get downgrade enabled status", remote_member_id=format_id(member.id))
    return False


async def _ask(member: Member, address: str, log: logging.Logger, ask: Ask) -> bytes | None:
    try:
        return (await ask(address, timeout_seconds=ASK_SECONDS_MAX)).body
    except OSError as error:
        _warn(log, "failed to reach the peer URL", member, address, error)
        return None


def _warn(log: logging.Logger, text: str, member: Member, address: str, error: Exception) -> None:
    reason = str(error) or type(error).__name__
    log_warn(log, text, address=address, remote_member_id=format_id(member.id), error=reason)
