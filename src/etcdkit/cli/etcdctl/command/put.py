"""etcdctl put: writes a key. The value comes from the command line or from standard input."""

__lazy_modules__ = ["etcdkit.client.sync.expiring"]

import sys
from collections.abc import Callable
from typing import Final

from etcdkit.base.go.text import GoError, parse_int, to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc.method import KV_PUT
from etcdkit.client.rpc.request import put_request
from etcdkit.client.sync.expiring import OwnLease
from etcdkit.pb import rpc_pb2 as rpc

_NO_VALUE_TEXT: Final = "put command needs 1 argument and input from stdin or 2 arguments"


def run(session: Session) -> None:
    ttl = _parse_ttl(session.flags)
    request = parse_put(session.flags, sys.stdin.buffer.read)
    with session.client() as client:
        if ttl is None:
            response = client.call(KV_PUT, request)
        else:
            with OwnLease(client.call, request, ttl):
                response = client.call(KV_PUT, request)
    session.printer().put(response)


def _parse_ttl(flags: ParsedFlags) -> int | None:
    if not flags.is_given("ttl"):
        return None
    if flags.is_given("lease") or flags.boolean("ignore-lease"):
        raise Exit(BAD_ARGS, "--ttl grants a new lease, so it cannot be set together with --lease or --ignore-lease")
    if flags.integer("ttl") < 1:
        raise Exit(BAD_ARGS, "--ttl must be at least 1 second")
    return flags.integer("ttl")


def parse_put(flags: ParsedFlags, read_value: Callable[[], bytes]) -> rpc.PutRequest:
    """Return the request for a `put` command line; `read_value` reads the value if it is not there."""
    words = flags.arguments
    if not words:
        raise Exit(BAD_ARGS, _NO_VALUE_TEXT)
    ignore_value = flags.boolean("ignore-value")
    if ignore_value and len(words) > 1:
        raise Exit(BAD_ARGS, "put command needs only 1 argument when 'ignore-value' is set")
    if len(words) > 2:
        raise Exit(BAD_ARGS, "put command takes one key and one value: put a value with spaces in quotes")
    value = b""
    if not ignore_value:
        value = to_bytes(words[1]) if len(words) > 1 else read_value()
        if len(words) == 1 and not value:
            raise Exit(BAD_ARGS, _NO_VALUE_TEXT)
    try:
        lease = parse_int(flags.string("lease"), 16)
    except GoError as error:
        raise Exit(BAD_ARGS, f"bad lease ID ({error}), expecting ID in Hex") from None
    return put_request(
        to_bytes(words[0]),
        value,
        lease=lease,
        prev_kv=flags.boolean("prev-kv"),
        ignore_value=ignore_value,
        ignore_lease=flags.boolean("ignore-lease"),
    )
