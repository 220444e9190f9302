"""etcdctl import [FILE]: writes the keys of an export, and prints their counts."""

import json
import sys
from contextlib import closing
from dataclasses import asdict

from etcdkit.admin.keys.importing import ImportReport, KeyImport, fill_spool
from etcdkit.admin.keys.spool import open_spool
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl import bulk
from etcdkit.cli.etcdctl.session import RESPONSE_BYTES_MAX, Session


def run(session: Session) -> None:
    if len(session.words) > 1:
        raise Exit(BAD_ARGS, "import command accepts at most one argument: a file")
    bulk.settle(session)
    flags = session.flags
    is_piped = session.words in ([], ["-"])
    if is_piped:
        _check_standard_input(session)
    if not flags.integer("max-request-bytes"):
        flags.set("max-request-bytes", str(RESPONSE_BYTES_MAX))  # the member's limit decides
    overwrite, dry_run = flags.boolean("overwrite"), flags.boolean("dry-run")
    with (
        bulk.connect(session) as client,
        open_spool(include_leased=flags.boolean("include-leased")) as spool,
        closing(bulk.StepProgress(has_output=False)) as progress,
    ):
        fill_spool(spool, sys.stdin.buffer if is_piped else session.words[0], b"", progress.show)
        report = KeyImport(client, spool, progress.show, overwrite=overwrite, dry_run=dry_run).run()
    if report == ImportReport():
        session.print_error("The file has no keys: its export found none.\n")
    if session.format == "json":
        print(json.dumps(asdict(report), separators=(",", ":")))
    else:
        _print_report(report, overwrite=overwrite, dry_run=dry_run)


def _check_standard_input(session: Session) -> None:
    if not session.words and sys.stdin.isatty():
        raise Exit(BAD_ARGS, "import command needs a file, or an export on standard input")
    user, password, token = map(session.flags.string, ("user", "password", "auth-jwt-token"))
    if user and ":" not in user and not (password or token):
        # The prompt would take the first key for the password.
        place = "the context's password" if session.context else "ETCDCTL_PASSWORD"
        raise Exit(BAD_ARGS, f"standard input cannot have both the keys and the password: set {place}")


def _print_report(report: ImportReport, *, overwrite: bool, dry_run: bool) -> None:
    outcome = "nothing written (dry run)" if dry_run else f"{report.written} written"
    print(f"{report.new} new, {report.changed} changed, {report.equal} equal; {outcome}")
    if report.changed and not overwrite:
        print(f"Skipped {report.changed} changed; --overwrite writes them.")
    if report.leased:
        print(f"Skipped {report.leased} that had a lease; --include-leased writes them without one.")
