"""etcdctl compaction: removes the history before a revision."""

from etcdkit.base.go.text import GoError, parse_int
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdctl.session import Session


def run(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "compaction command needs 1 argument")
    try:
        revision = parse_int(session.words[0])
    except GoError as error:
        raise Exit(ERROR, str(error)) from None
    physical = session.flags.boolean("physical")
    # A physical compaction may take long, so the default timeout does not apply.
    session.client().kv.compact(revision, physical=physical, timeout=None if physical else session.command_seconds)
    print(f"compacted revision {revision}")
