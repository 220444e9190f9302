"""etcdctl doctor: looks at all members, and prints each problem with the command that mends it."""

import json
from typing import Final

from etcdkit.admin.doctor.checks import CHECKS, NOT_CHECKED, Finding
from etcdkit.admin.doctor.diagnosis import Diagnosis, examine
from etcdkit.base.go.text import join_escapes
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

    found = examine(session, _read_flags(session), skipped, limits_hashes=session.flags.is_given("command-timeout"))
    print(_format_json(found) if session.format == "json" else _format_text(found))
    if found.findings:
        raise Exit(CRITICAL if found.findings[0].is_critical else WARNING)


def _read_flags(session: Session) -> dict[str, str]:
    flags = session.flags
    values = {"context": session.context or "", **{name: flags.string(name) for name in ("cacert", "cert", "key")}}
    if "user" not in session.from_context:  # --user would drop the context's password.
        values["user"] = flags.string("user").partition(":")[0]
    values["insecure-skip-tls-verify"] = "true" * flags.boolean("insecure-skip-tls-verify")
    values["insecure-transport"] = "" if flags.boolean("insecure-transport") else "false"
    has_own_domain = flags.string("discovery-srv") and "discovery-srv" not in session.from_context
    if has_own_domain and not flags.boolean("insecure-discovery"):  # The certificates have that name.
        values |= {name: flags.string(name) for name in ("discovery-srv", "discovery-srv-name")}
        values["insecure-discovery"] = "false"
    return values


def _severity(finding: Finding) -> str:
    return "critical" if finding.is_critical else "warning"


def _command(finding: Finding) -> str:
    return join_escapes(finding.command)


def _format_text(found: Diagnosis) -> str:
    lines = []
    if found.is_split:
        lines.append("The endpoints are not one cluster.")
    elif found.may_fail >= 0:
        lines.append(f"{found.working_voters} of {found.voters} voters work; {found.may_fail} more may fail.")
    if found.standby_lag is not None:
        lines.append(f"Lag of the standby, in entries: {found.standby_lag}.")
    if found.production_only:
        names = ", ".join(found.production_only)
        # No request tells where a member listens, and many that listen everywhere advertise localhost.
        lines.append(f"If this single member listens only on loopback, these warnings are for production: {names}.")
    for finding in found.findings:
        lines += [f"{_severity(finding)} ({finding.check}): {finding.text}", f"    {_command(finding)}"]
    return "\n".join(lines if found.findings else [*lines, "No problem found."])


def _format_json(found: Diagnosis) -> str:
    report = {
        "voters": found.voters,
        "working_voters": found.working_voters,
        "may_fail": max(found.may_fail, 0),
        "standby_lag": found.standby_lag,
        "findings": [
            {"check": each.check, "severity": _severity(each), "text": each.text, "command": _command(each)}
            for each in found.findings
        ],
        "not_checked": [each.text for each in found.findings if each.check == NOT_CHECKED],
        "production_only": found.production_only,
    }
    return json.dumps(report)
