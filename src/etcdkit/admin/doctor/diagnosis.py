"""Examines a cluster, and returns its problems with the commands that mend them.

Rules
  * Without a finding, each check that is not skipped has run and passed. What could not run is a finding, NOT_CHECKED.
  * An answer counts only if it has the ids of the examined cluster and of the member that was asked.
  * A skipped check sends no request of its own.
  * An advised command names the examined cluster, has no password, and erases no member that has data.
  * An advised command that needs a quorum is a comment while there is none.
"""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.sync.client"]

import asyncio
import os
import time
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Final

from etcdkit.admin.access import ClientAccess, ClusterAccess
from etcdkit.admin.doctor.checks import CHECKS, NOT_CHECKED, Finding, check_is_complete
from etcdkit.admin.doctor.facts import ClusterFacts
from etcdkit.admin.doctor.standby import find_lag
from etcdkit.admin.doctor.survey import Survey
from etcdkit.base.display.key_text import safe_text
from etcdkit.client.sync.client import Client

# With default settings, an election begins within this time after the loss of the leader.
ELECTION_SECONDS: Final = 2.0
# Their critical findings can also come from an election, or a change of the members, during the survey.
_RAFT_CHECKS: Final = ("quorum", "commits", "agreement")
# They warn about every member that runs with default settings.
_PRODUCTION_CHECKS: Final = ("quorum", "authentication")


@dataclass(frozen=True, slots=True, kw_only=True)
class Diagnosis:
    voters: int
    working_voters: int
    may_fail: int  # how many more voters may fail; negative without a quorum
    findings: list[Finding]  # the critical ones first
    is_split: bool = False  # the endpoints are separate clusters, and the numbers are those of one of them
    standby_lag: int | None = None  # in log entries; None without a standby, or if it is unknown
    production_only: tuple[str, ...] = ()  # for a lone member on loopback: checks whose warnings are harmless


def diagnose(client: Client, *, skip: Collection[str] = ()) -> Diagnosis:
    """Run all checks but those in `skip`. Raise AdminError if the endpoints refuse the user, or are no voters."""
    given = client.options
    flags = {"cacert": given.ca, "cert": given.cert, "key": given.key or given.cert}
    flags["user"] = given.user.decode(errors="surrogateescape")
    flags["insecure-skip-tls-verify"] = "true" * given.is_insecure
    names = skip.split(",") if skip and isinstance(skip, str) else skip
    has_time_limit = given.is_timeout_given and given.timeout is not None
    return examine(ClientAccess(client), flags, names, limits_hashes=has_time_limit)


def examine(
    access: ClusterAccess, flags: Mapping[str, str], skip: Collection[str], *, limits_hashes: bool = False
) -> Diagnosis:
    """`limits_hashes`: the user has chosen the timeout, so it also ends a hash that advances."""
    if unknown := [name for name in skip if name not in CHECKS]:
        raise ValueError(f"there is no check {unknown[0]!r}; the checks are {', '.join(CHECKS)}")
    checks = [name for name in CHECKS if name not in skip]
    facts, found = _run_checks(access, flags, checks, limits_hashes)
    may_recover = facts.answering_voters >= facts.quorum and not facts.split
    if may_recover and any(each.is_critical and each.check in _RAFT_CHECKS for each in found):
        time.sleep(ELECTION_SECONDS)
        facts, found = _run_checks(access, flags, checks, limits_hashes)
    # URLs, paths and errors come from the cluster, and must steer neither a terminal nor a shell.
    findings = [replace(each, text=safe_text(each.text), command=safe_text(each.command)) for each in found]
    findings.sort(key=lambda finding: not finding.is_critical)
    warned = {each.check for each in findings if not each.is_critical and facts.is_lone_local_member}
    return Diagnosis(
        voters=len(facts.voters),
        working_voters=facts.working_voters,
        may_fail=facts.may_fail,
        findings=findings,
        standby_lag=find_lag(facts) if facts.wants("standby") else None,
        is_split=bool(facts.split),
        production_only=tuple(name for name in _PRODUCTION_CHECKS if name in warned),
    )


def _run_checks(
    access: ClusterAccess, flags: Mapping[str, str], checks: list[str], limits_hashes: bool
) -> tuple[ClusterFacts, list[Finding]]:
    facts = ClusterFacts(now=time.time(), endpoints=access.endpoints, flags=flags, variables=os.environ, checks=checks)
    asyncio.run(Survey(access, facts, limits_hashes=limits_hashes).run())
    found = [replace(finding, check=name) for name in checks for finding in CHECKS[name](facts)]
    found += [replace(finding, check=NOT_CHECKED) for finding in check_is_complete(facts, found)]
    return facts, found
