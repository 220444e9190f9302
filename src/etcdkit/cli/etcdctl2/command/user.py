"""etcdctl user add, get, list, remove, grant, revoke, passwd."""

from etcdkit.cli.etcdctl2.auth import V2AuthClient
from etcdkit.cli.etcdctl2.command.auth import open_auth
from etcdkit.cli.etcdctl2.exits import plain_line
from etcdkit.cli.etcdctl2.output import print_line
from etcdkit.cli.etcdctl2.session import V2Session, ask_password, split_user

QUESTION = "New password: "


def run_list(session: V2Session) -> None:
    session.check_no_words()
    for name in open_auth(session).list_users(session.until()):
        print_line(name)


def run_add(session: V2Session) -> None:
    auth, argument = _open(session)
    until = session.until()
    name, password = split_user(argument, QUESTION)
    auth.add_user(name, password, until)
    print_line(f"User {name} created")


def run_remove(session: V2Session) -> None:
    auth, name = _open(session)
    auth.remove_user(name, session.until())
    print_line(f"User {name} removed")


def run_passwd(session: V2Session) -> None:
    auth, name = _open(session)
    until = session.until()
    password = ask_password(QUESTION)
    auth.change_user(name, {"password": password} if password else {}, until)
    print_line("Password updated")


def run_grant(session: V2Session) -> None:
    _change_roles(session, "grant")


def run_revoke(session: V2Session) -> None:
    _change_roles(session, "revoke")


def _change_roles(session: V2Session, change: str) -> None:
    if not session.flags.is_given("roles"):
        raise plain_line("No roles specified; please use `--roles`")
    until = session.until()
    auth, name = _open(session)
    auth.change_user(name, {change: session.flags.strings("roles")}, until)
    print_line(f"User {name} updated")


def run_get(session: V2Session) -> None:
    auth, name = _open(session)
    user, roles = auth.get_user(name, session.until())
    print_line(f"User: {user}")
    # The original prints one space too many for each role, and scripts that cut columns depend on it.
    print_line(f"Roles: {' '.join([*('' for _ in roles), *roles])}")


def _open(session: V2Session) -> tuple[V2AuthClient, str]:
    """Return the users, and the only argument. Raise Failure."""
    [name] = session.get_words(1, "Please provide a username")
    return open_auth(session), name
