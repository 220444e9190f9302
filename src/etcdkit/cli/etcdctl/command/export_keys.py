"""etcdctl export [PREFIX]: prints the keys below a prefix, at one revision, as a file for `import`."""

import sys
from contextlib import closing

from etcdkit.admin.keys.exporting import write_export
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl import bulk
from etcdkit.cli.etcdctl.session import Session


def run(session: Session) -> None:
    if len(session.words) > 1:
        raise Exit(BAD_ARGS, "export command accepts at most one argument: a prefix. It writes to standard output")
    revision = session.flags.integer("rev")
    if revision < 0:
        raise Exit(BAD_ARGS, "--rev must not be negative")
    bulk.settle(session)
    with bulk.connect(session) as client, closing(bulk.StepProgress(has_output=True)) as progress:
        report = write_export(client, sys.stdout.buffer, b"".join(session.arguments), revision, progress.show)
    if not report.keys:
        session.print_error(f"No keys found at revision {report.revision}.\n")
