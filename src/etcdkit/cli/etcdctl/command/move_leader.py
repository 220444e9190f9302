"""etcdctl move-leader: transfers the leadership to another member. The leader must be among the endpoints."""

from etcdkit.base.go.text import GoError, parse_uint
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc.client import RpcClient


def run(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "move-leader command needs 1 argument")
    try:
        target = parse_uint(session.words[0], 16)
    except GoError as error:
        raise Exit(BAD_ARGS, str(error)) from None
    session.settle()
    session.printer()
    client, leader = _find_leader(session)
    response = client.maintenance.move_leader(target)
    session.printer().move_leader(leader, target, response)


def _find_leader(session: Session) -> tuple[RpcClient, int]:
    for endpoint in session.endpoints:
        client = session.new_client([endpoint])
        status = client.maintenance.status()
        if status.header.member_id == status.leader:
            return client, status.leader
        client.close()
    raise Exit(BAD_ARGS, f"no leader endpoint given at [{' '.join(session.endpoints)}]")
