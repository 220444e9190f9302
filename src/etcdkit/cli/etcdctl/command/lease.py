"""etcdctl lease grant | revoke | timetolive | list | keep-alive. Lease ids are hexadecimal.

`keep-alive` ends one TTL after its last acknowledged request, because the lease may be gone by then. As upstream, it
then prints that the lease has expired, and exits with code 0; the cause goes to standard error. The first answer must
come within --command-timeout, or --dial-timeout plus 1 s if that is longer.
"""

# The short commands need no threads.
__lazy_modules__ = ["etcdkit.cli.etcdctl.command.keep_alive"]

from etcdkit.base.errors import EtcdError
from etcdkit.base.go.text import GoError, parse_int
from etcdkit.cli.common.exits import BAD_ARGS, BAD_CONNECTION, ERROR, Exit
from etcdkit.cli.etcdctl.command.keep_alive import keep_alive
from etcdkit.cli.etcdctl.session import Session


def run_grant(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "lease grant command needs TTL argument")
    try:
        ttl = parse_int(session.words[0])
    except GoError as error:
        raise Exit(BAD_ARGS, f"bad TTL ({error})") from None
    client = session.client()
    try:
        response = client.lease.grant(ttl)
    except EtcdError as error:
        raise Exit(ERROR, f"failed to grant lease ({error})") from None
    session.printer().lease_grant(response)


def run_revoke(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "lease revoke command needs 1 argument")
    lease_id = _parse_lease_id(session.words[0])
    client = session.client()
    try:
        response = client.lease.revoke(lease_id)
    except EtcdError as error:
        raise Exit(ERROR, f"failed to revoke lease ({error})") from None
    session.printer().lease_revoke(lease_id, response)


def run_time_to_live(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "lease timetolive command needs lease ID as argument")
    lease_id = _parse_lease_id(session.words[0])
    with_keys = session.flags.boolean("keys")
    client = session.client()
    try:
        # As in etcdctl: wait for a server without a time limit.
        response = client.lease.time_to_live(lease_id, keys=with_keys, timeout=None)
    except EtcdError as error:
        raise Exit(BAD_CONNECTION, str(error)) from None
    session.printer().lease_time_to_live(response, with_keys=with_keys)


def run_list(session: Session) -> None:
    client = session.client()
    try:
        response = client.lease.leases(timeout=None)
    except EtcdError as error:
        raise Exit(BAD_CONNECTION, str(error)) from None
    session.printer().lease_list(response)


def run_keep_alive(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "lease keep-alive command needs lease ID as argument")
    lease_id = _parse_lease_id(session.words[0])
    client = session.client()
    printer = session.printer()
    try:
        if session.flags.boolean("once"):
            printer.lease_keep_alive(client.lease.keep_alive_once(lease_id))
            printer.flush()
            return
        keep_alive(session, lease_id)
    except EtcdError as error:
        raise Exit(BAD_CONNECTION, str(error)) from None
    if session.format == "simple":
        print(f"lease {lease_id:016x} expired or revoked.")


def _parse_lease_id(text: str) -> int:
    try:
        return parse_int(text, 16)
    except GoError as error:
        raise Exit(BAD_ARGS, f"bad lease ID arg ({error}), expecting ID in Hex") from None
