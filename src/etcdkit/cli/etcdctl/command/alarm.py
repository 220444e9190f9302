"""etcdctl alarm list | disarm."""

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.session import Session


def run_list(session: Session) -> None:
    if session.words:
        raise Exit(BAD_ARGS, "alarm list command accepts no arguments")
    response = session.client().maintenance.alarms()
    session.printer().alarms(response)


def run_disarm(session: Session) -> None:
    if session.words:
        raise Exit(BAD_ARGS, "alarm disarm command accepts no arguments")
    response = session.client().maintenance.disarm()
    session.printer().alarms(response)
