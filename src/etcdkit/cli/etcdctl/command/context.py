"""etcdctl context list: names the contexts, with their servers and users. It shows no secret."""

import json

from etcdkit.base.display.key_text import safe_text
from etcdkit.base.display.reprs import without_passwords
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.printer.choice import check_format
from etcdkit.cli.common.printer.table import table_lines
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.contexts import ContextFile


def run_list(session: Session) -> None:
    if session.words:
        raise Exit(BAD_ARGS, "context list takes no arguments")
    session.context = None  # A wrong name in ETCDCTL_CONTEXT must not hide the right ones.
    session.settle()
    check_format(session.format, ("simple", "table", "json"))
    try:
        file = ContextFile(session.environment)
        listed = [_describe(name, file.settings(name)) for name in file.tables]
    except ValueError as error:
        raise Exit(BAD_ARGS, str(error)) from None
    if file.exposure:
        session.warn(file.exposure)
    rows = [[safe_text(text) for text in each.values()] for each in listed]
    if session.format == "json":
        print(json.dumps(listed, separators=(",", ":")))
    elif session.format == "table":
        print(*table_lines(("name", "endpoints", "discovery srv", "user"), rows, session.behavior), sep="\n")
    else:
        for row in rows:
            print(", ".join(filter(None, row)))


def _describe(name: str, settings: dict[str, str]) -> dict[str, str]:
    return {
        "name": name,
        "endpoints": ",".join(without_passwords(settings.get("endpoints", "").split(","))),
        "discovery_srv": settings.get("discovery-srv", ""),
        "user": settings.get("user", "").partition(":")[0],
    }
