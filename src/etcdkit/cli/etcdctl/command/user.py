"""etcdctl user add | delete | get | list | passwd | grant-role | revoke-role."""

from google.protobuf.message import Message

from etcdkit.base.go.text import to_bytes, to_text
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.password import read_password
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import Method
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc


def run_add(session: Session) -> None:
    """Add a user; the password follows the name, is given in a flag, or is asked for."""
    word = _one_name(session, "add")
    flags = session.flags
    options = auth_pb2.UserAddOptions(no_password=flags.boolean("no-password"))
    name, colon, password = word, "", flags.string("new-user-password")
    if not (options.no_password or password):
        name, colon, password = word.partition(":")
        if colon and not name:
            raise Exit(BAD_ARGS, "empty user name is not allowed")
    secret = to_bytes(password)
    if not (options.no_password or password or colon):
        secret = read_password(name, interactive=flags.boolean("interactive"))
    if options.no_password:
        secret = b""
    request = rpc.AuthUserAddRequest(name=to_bytes(name), password=secret, options=options)
    _ask_and_print(session, method.USER_ADD, request, f"User {name} created")


def run_delete(session: Session) -> None:
    name = _one_name(session, "delete")
    request = rpc.AuthUserDeleteRequest(name=to_bytes(name))
    _ask_and_print(session, method.USER_DELETE, request, f"User {name} deleted")


def run_get(session: Session) -> None:
    name = _one_name(session, "get")
    answer = session.client().call(method.USER_GET, rpc.AuthUserGetRequest(name=to_bytes(name)))
    printer = session.printer()
    if not session.flags.boolean("detail"):
        printer.user_get(name, answer)
        return
    printer.line(f"User: {name}")
    for role in answer.roles:
        printer.line("")
        printer.flush()
        printer.role_get(to_text(role), session.client().call(method.ROLE_GET, rpc.AuthRoleGetRequest(role=role)))


def run_list(session: Session) -> None:
    if session.words:
        raise Exit(BAD_ARGS, "user list command requires no arguments")
    session.printer()
    session.printer().user_list(session.client().call(method.USER_LIST, rpc.AuthUserListRequest()))


def run_passwd(session: Session) -> None:
    name = _one_name(session, "passwd")
    password = read_password(name, interactive=session.flags.boolean("interactive"))
    request = rpc.AuthUserChangePasswordRequest(name=to_bytes(name), password=password)
    _ask_and_print(session, method.USER_CHANGE_PASSWORD, request, "Password updated")


def run_grant_role(session: Session) -> None:
    if len(session.words) != 2:
        raise Exit(BAD_ARGS, "user grant command requires user name and role name as its argument")
    user, role = session.words
    request = rpc.AuthUserGrantRoleRequest(user=to_bytes(user), role=to_bytes(role))
    _ask_and_print(session, method.USER_GRANT_ROLE, request, f"Role {role} is granted to user {user}")


def run_revoke_role(session: Session) -> None:
    if len(session.words) != 2:
        raise Exit(BAD_ARGS, "user revoke-role requires user name and role name as its argument")
    user, role = session.words
    request = rpc.AuthUserRevokeRoleRequest(name=to_bytes(user), role=to_bytes(role))
    _ask_and_print(session, method.USER_REVOKE_ROLE, request, f"Role {role} is revoked from user {user}")


def _one_name(session: Session, command: str) -> str:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, f"user {command} command requires user name as its argument")
    return session.words[0]


def _ask_and_print[Answer: Message](session: Session, target: Method[Answer], request: Message, text: str) -> None:
    answer = session.client().call(target, request)
    session.printer().auth_change(text, answer)
