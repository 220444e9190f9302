"""etcdctl role add, get, list, remove, grant, revoke."""

from etcdkit.cli.etcdctl2.auth import V2AuthClient
from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.cli.etcdctl2.command.auth import open_auth
from etcdkit.cli.etcdctl2.exits import plain_line
from etcdkit.cli.etcdctl2.keys import clean_path
from etcdkit.cli.etcdctl2.output import print_line, write
from etcdkit.cli.etcdctl2.session import V2Session


def run_list(session: V2Session) -> None:
    session.check_no_words()
    for name in open_auth(session).list_roles(session.until()):
        print_line(name)


def run_add(session: V2Session) -> None:
    auth, name = _open(session)
    until = session.until()
    if _exists(auth, name, until):
        raise plain_line(f"Role {name} already exists")
    auth.add_role(name, until)
    print_line(f"Role {name} created")


def _exists(auth: V2AuthClient, name: str, until: float) -> bool:
    try:
        auth.get_role(name, until)
        return True
    except ClientError:
        return False


def run_remove(session: V2Session) -> None:
    auth, name = _open(session)
    auth.remove_role(name, session.until())
    print_line(f"Role {name} removed")


def run_get(session: V2Session) -> None:
    auth, name = _open(session)
    role = auth.get_role(name, session.until())
    print_line(f"Role: {role.name}")
    for heading, paths in (("KV Read:", role.read), ("KV Write:", role.write)):
        print_line(heading)
        for path in paths:
            print_line(f"\t{path}")


def run_grant(session: V2Session) -> None:
    _change(session, "grant")


def run_revoke(session: V2Session) -> None:
    _change(session, "revoke")


def _change(session: V2Session, change: str) -> None:
    path, kind = _read_permission(session)
    auth, name = _open(session)
    until = session.until()
    before = auth.get_role(name, until)
    read = [path] if kind != "write" else []
    written = [path] if kind != "read" else []
    after = auth.change_role(name, change, read=read, write=written, until=until)
    if after == before:
        write(f"Role unchanged; already {'granted' if change == 'grant' else 'revoked'}")
    print_line(f"Role {name} updated")


def _read_permission(session: V2Session) -> tuple[str, str]:
    """Return the path, and the permission: `read`, `write` or `readwrite`. Raise Failure."""
    path = session.flags.string("path")
    if not path:
        raise plain_line("No path specified; please use `--path`")
    if clean_path(path) != path:
        raise plain_line(f"Not canonical path; please use `--path={clean_path(path)}`")
    kinds = [kind for kind in ("read", "write", "readwrite") if session.flags.boolean(kind)]
    if len(kinds) != 1:
        raise plain_line("Please specify exactly one of --read, --write or --readwrite")
    return path, kinds[0]


def _open(session: V2Session) -> tuple[V2AuthClient, str]:
    """Return the roles, and the only argument. Raise Failure."""
    [name] = session.get_words(1, "Please provide a role name")
    return open_auth(session), name
