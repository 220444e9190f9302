"""etcdctl doctor: looks at all members, and prints each problem with the command that mends it."""

from __future__ import annotations

import asyncio
import json
from typing import Final

from etcdkit.admin.doctor.checks import CHECKS, Finding
from etcdkit.admin.doctor.facts import ClusterFacts
from etcdkit.admin.doctor.survey import Survey
from etcdkit.cli.common.exits import BAD_ARGS, BAD_FEATURE, Exit
from etcdkit.cli.etcdctl.session import Session

# The exit codes that monitoring systems expect of a check.
WARNING: Final = 1
CRITICAL: Final = 2


def run(session: Session) -> None:
    if session.words:
        raise Exit(BAD_ARGS, "doctor takes no arguments")
    session.settle()
    if session.format not in ("simple", "json"):
        raise Exit(BAD_FEATURE, "unsupported output format: doctor has simple and json")
    skipped = session.flags.strings("skip")
    if unknown := [name for name in skipped if name not in CHECKS]:
        raise Exit(BAD_ARGS, f"--skip: there is no check {unknown[0]!r}; the checks are {', '.join(CHECKS)}")

    facts = asyncio.run(Survey(session, {name: session.flags.string(name) for name in ("cert", "cacert")}).run())
    findings = [(name, finding) for name, check in CHECKS.items() if name not in skipped for finding in check(facts)]
    findings.sort(key=lambda pair: not pair[1].is_critical)
    print(_format_json(facts, findings) if session.format == "json" else _format_text(facts, findings))
    if findings:
        raise Exit(CRITICAL if findings[0][1].is_critical else WARNING)


def _severity(finding: Finding) -> str:
    return "critical" if finding.is_critical else "warning"


def _format_text(facts: ClusterFacts, findings: list[tuple[str, Finding]]) -> str:
    lines = []
    if facts.may_fail >= 0:
        lines.append(f"{facts.working_voters} of {len(facts.voters)} voters work; {facts.may_fail} more may fail.")
    for name, finding in findings:
        lines += [f"{_severity(finding)} ({name}): {finding.text}", f"    {finding.command}"]
    lines += [f"not checked: {what}" for what in facts.unchecked]
    if not findings:
        lines.append("No problem found.")
    # URLs, paths and errors come from the cluster, and must not steer the terminal.
    return "\n".join("".join(each if each.isprintable() else ascii(each)[1:-1] for each in line) for line in lines)


def _format_json(facts: ClusterFacts, findings: list[tuple[str, Finding]]) -> str:
    report = {
        "voters": len(facts.voters),
        "working_voters": facts.working_voters,
        "may_fail": max(facts.may_fail, 0),
        "findings": [
            {"check": name, "severity": _severity(finding), "text": finding.text, "command": finding.command}
            for name, finding in findings
        ],
        "not_checked": facts.unchecked,
    }
    return json.dumps(report)
