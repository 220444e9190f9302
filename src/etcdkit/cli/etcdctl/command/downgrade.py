"""etcdctl downgrade validate | enable | cancel: prepares a cluster for the previous minor version, as in 3.6."""

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.session import Session
from etcdkit.pb import rpc_pb2 as rpc


def run_validate(session: Session) -> None:
    _ask(session, rpc.DowngradeRequest(action=rpc.DowngradeRequest.VALIDATE, version=_target(session)), "validate")


def run_enable(session: Session) -> None:
    _ask(session, rpc.DowngradeRequest(action=rpc.DowngradeRequest.ENABLE, version=_target(session)), "enable")


def run_cancel(session: Session) -> None:
    _ask(session, rpc.DowngradeRequest(action=rpc.DowngradeRequest.CANCEL), "cancel")


def _target(session: Session) -> str:
    words = session.words
    if not words:
        raise Exit(BAD_ARGS, "TARGET_VERSION not provided")
    if len(words) > 1:
        raise Exit(BAD_ARGS, "too many arguments")
    if not words[0]:
        raise Exit(BAD_ARGS, "target version not provided")
    return words[0].encode(errors="replace").decode()


def _ask(session: Session, request: rpc.DowngradeRequest, verb: str) -> None:
    response = session.client().maintenance.downgrade(request)
    session.printer().downgrade(verb, response)
