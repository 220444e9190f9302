"""etcdctl mk, mkdir, rm, rmdir, get, ls, set, setdir, update, updatedir: sends one request, and prints the answer."""

import sys

from etcdkit.base.go.text import to_text
from etcdkit.cli.etcdctl2.exits import BAD_ARGS, Failure, error_line
from etcdkit.cli.etcdctl2.keys import KeyEvent, KeyNode, Keys
from etcdkit.cli.etcdctl2.output import print_line
from etcdkit.cli.etcdctl2.printing import print_event
from etcdkit.cli.etcdctl2.session import V2Session


def run_get(session: V2Session) -> None:
    keys, key, flags = Keys(session.client()), key_of(session), session.flags
    event = keys.get(key, session.until(), is_sorted=flags.boolean("sort"), quorum=flags.boolean("quorum"))
    if event.node.is_dir:
        raise Failure(BAD_ARGS, f"{event.node.key}: is a directory\n")
    print_event(event, session.format)


def run_ls(session: V2Session) -> None:
    keys, flags = Keys(session.client()), session.flags
    event = keys.get(
        session.words[0] if session.words else "/",
        session.until(),
        recursive=flags.boolean("recursive"),
        is_sorted=flags.boolean("sort"),
        quorum=flags.boolean("quorum"),
    )
    if session.format != "simple":
        return print_event(event, session.format)
    if not event.node.is_dir:
        print_line(event.node.key)
    for node in event.node.nodes or ():
        _print_names(node, slash="/" if flags.boolean("p") else "")


def _print_names(node: KeyNode, slash: str) -> None:
    print_line(node.key + (slash if node.is_dir else ""))
    for child in node.nodes or ():
        _print_names(child, slash)


def run_set(session: V2Session) -> None:
    prev_value, prev_index = session.flags.string("swap-with-value"), session.index("swap-with-index")
    _write_value(session, prev_value=prev_value, prev_index=prev_index)


def run_update(session: V2Session) -> None:
    _write_value(session, prev_exist="true")


def run_mk(session: V2Session) -> None:
    _write_value(session, prev_exist="false", in_order=session.flags.boolean("in-order"))


def _write_value(
    session: V2Session, *, prev_exist: str = "", prev_value: str = "", prev_index: int = 0, in_order: bool = False
) -> None:
    keys, key, value = Keys(session.client()), key_of(session), _value_of(session)
    until, ttl = session.until(), session.flags.integer("ttl")
    if in_order:
        event = keys.post(key, value, until, ttl=ttl)
    else:
        event = keys.put(
            key, until, value=value, ttl=ttl, prev_exist=prev_exist, prev_value=prev_value, prev_index=prev_index
        )
    print_event(event, session.format)


def run_mkdir(session: V2Session) -> None:
    _write_directory(session, prev_exist="false")


def run_setdir(session: V2Session) -> None:
    _write_directory(session, prev_exist="")


def run_updatedir(session: V2Session) -> None:
    _write_directory(session, prev_exist="true")


def _write_directory(session: V2Session, prev_exist: str) -> None:
    keys, key, ttl = Keys(session.client()), key_of(session), session.flags.integer("ttl")
    event = keys.put(key, session.until(), value=None, ttl=ttl, prev_exist=prev_exist)
    if session.format != "simple":
        print_event(event, session.format)


def run_rm(session: V2Session) -> None:
    keys, key, flags = Keys(session.client()), key_of(session), session.flags
    event = keys.delete(
        key,
        session.until(),
        is_dir=flags.boolean("dir"),
        recursive=flags.boolean("recursive"),
        prev_value=flags.string("with-value"),
        prev_index=session.index("with-index"),
    )
    _print_removed(session, event)


def run_rmdir(session: V2Session) -> None:
    keys, key = Keys(session.client()), key_of(session)
    _print_removed(session, keys.delete(key, session.until(), is_dir=True))


def _print_removed(session: V2Session, event: KeyEvent) -> None:
    if not event.node.is_dir or session.format != "simple":
        print_event(event, session.format)


def key_of(session: V2Session) -> str:
    """Return the first argument. Raise Failure if there is none."""
    if not session.words:
        raise error_line(BAD_ARGS, "key required")
    return session.words[0]


def _value_of(session: V2Session) -> str:
    """Return the second argument, or else all of standard input."""
    if len(session.words) > 1:
        return session.words[1]
    value = to_text(sys.stdin.buffer.read())
    if not value:
        raise error_line(BAD_ARGS, "value required")
    return value
