"""etcdctl make-mirror: keeps a copy of keys in another cluster, until an error or an interrupt ends it."""

import threading
from typing import Final

from etcdkit.admin.mirror import ExtraKeys, MirrorJob
from etcdkit.base.go.text import to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.etcdctl.session import Session

# How often the number of copied keys is printed.
COUNT_SECONDS: Final = 30.0


def run(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "make-mirror takes one destination argument")
    prefix = to_bytes(session.flags.string("prefix"))
    new_prefix = choose_prefix(session.flags)
    extra_keys = choose_extra_keys(session.flags)
    session.settle()
    session.is_endless = True
    destination = session.new_client(session.words, side="dest-")
    session.report_outages(destination, "writing to the destination")
    source = session.client()
    session.report_outages(source, "reading the source")
    mirror = MirrorJob(
        source,
        destination,
        prefix=prefix,
        new_prefix=new_prefix,
        changes_max=session.flags.integer("max-txn-ops"),
    )
    is_over = threading.Event()
    threading.Thread(target=print_counts, args=(mirror, is_over), name="mirror counts", daemon=True).start()
    try:
        mirror.run(session.flags.integer("rev"), extra_keys)
    finally:
        is_over.set()
        source.close()
        destination.close()


def choose_prefix(flags: ParsedFlags) -> bytes:
    """Return what keys begin with in the destination, in place of --prefix."""
    new_prefix = flags.string("dest-prefix")
    if not flags.boolean("no-dest-prefix"):
        return to_bytes(new_prefix or flags.string("prefix"))
    if new_prefix:
        raise Exit(BAD_ARGS, "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one")
    return b""


def choose_extra_keys(flags: ParsedFlags) -> ExtraKeys:
    prunes, keeps = flags.boolean("prune"), flags.boolean("keep-extra")
    if prunes and keeps:
        raise Exit(BAD_ARGS, "`--prune` and `--keep-extra` cannot be set at the same time, choose one")
    if prunes:
        return ExtraKeys.PRUNE
    return ExtraKeys.KEEP if keeps else ExtraKeys.REFUSE


def print_counts(mirror: MirrorJob, is_over: threading.Event) -> None:
    """Print how many keys were copied, again and again."""
    while not is_over.wait(COUNT_SECONDS):
        print(mirror.copied, flush=True)
