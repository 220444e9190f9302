"""The command `version` of etcdctl and etcdutl."""

from etcdkit.cli.common.session import CommandSession


def run(session: CommandSession) -> None:
    print(f"{session.program} version: {session.behavior.version}\nAPI version: {session.behavior.name}")
