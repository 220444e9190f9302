"""etcdctl get: reads a key or a range."""

from time import monotonic
from typing import Final

from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError
from etcdkit.base.go.text import to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, BAD_FEATURE, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.core.failure import DEADLINE_TEXT
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.errors import client_error
from etcdkit.client.rpc.method import KV_RANGE, RANGE_STREAM_PATH, USE_DEFAULT
from etcdkit.client.rpc.request import range_request
from etcdkit.pb import rpc_pb2 as rpc

_ORDERS: Final = {
    "": rpc.RangeRequest.NONE,
    "ASCEND": rpc.RangeRequest.ASCEND,
    "DESCEND": rpc.RangeRequest.DESCEND,
}
_TARGETS: Final = {
    "": rpc.RangeRequest.KEY,
    "CREATE": rpc.RangeRequest.CREATE,
    "KEY": rpc.RangeRequest.KEY,
    "MODIFY": rpc.RangeRequest.MOD,
    "VALUE": rpc.RangeRequest.VALUE,
    "VERSION": rpc.RangeRequest.VERSION,
}


def run(session: Session) -> None:
    request = parse_get(session.flags)
    client = session.client()
    printer = session.printer()
    response = _read_stream(client, request) if session.flags.boolean("stream") else client.call(KV_RANGE, request)
    # After the request was built, as in etcdctl: errors in the request are reported first.
    if session.flags.boolean("count-only") and session.format != "fields":
        raise Exit(BAD_ARGS, "--count-only is only for `--write-out=fields`")
    if session.flags.boolean("print-value-only"):
        if session.format != "simple":
            raise Exit(BAD_ARGS, "print-value-only is only for `--write-out=simple`")
        printer.value_only = True
    printer.get(response)


def parse_get(flags: ParsedFlags) -> rpc.RangeRequest:
    """Return the request for a `get` command line, or for a line of a transaction."""
    words = flags.arguments
    if not words:
        raise Exit(BAD_ARGS, "get command needs one argument as key and an optional argument as range_end")
    prefix, from_key = flags.boolean("prefix"), flags.boolean("from-key")
    check_range_flags(prefix, from_key)
    if flags.boolean("keys-only") and flags.boolean("count-only"):
        raise Exit(BAD_ARGS, "`--keys-only` and `--count-only` cannot be set at the same time, choose one")
    serializable = is_serializable(flags)
    if len(words) > 1 and (prefix or from_key):
        raise Exit(BAD_ARGS, "too many arguments, only accept one argument when `--prefix` or `--from-key` is set")
    order, target = flags.string("order").upper(), flags.string("sort-by").upper()
    if order not in _ORDERS:
        raise Exit(BAD_FEATURE, f"bad sort order {flags.string('order')}")
    if target not in _TARGETS:
        raise Exit(BAD_FEATURE, f"bad sort target {flags.string('sort-by')}")
    request = range_request(
        to_bytes(words[0]),
        range_end=to_bytes(words[1]) if len(words) > 1 else b"",
        prefix=prefix,
        from_key=from_key,
        limit=flags.integer("limit"),
        revision=flags.integer("rev"),
        sort_order=_ORDERS[order],
        sort_target=_TARGETS[target],
        serializable=serializable,
        keys_only=flags.boolean("keys-only"),
        count_only=flags.boolean("count-only"),
    )
    request.min_create_revision, request.max_create_revision = _revision_bounds(flags, "create")
    request.min_mod_revision, request.max_mod_revision = _revision_bounds(flags, "mod")
    return request


def is_serializable(flags: ParsedFlags) -> bool:
    consistency = flags.string("consistency")
    if consistency not in ("l", "s"):
        raise Exit(BAD_FEATURE, f'unknown consistency flag "{consistency}"')
    return consistency == "s"


def _revision_bounds(flags: ParsedFlags, kind: str) -> tuple[int, int]:
    """Return --min-KIND-rev and --max-KIND-rev; 0 is no bound."""
    lowest, highest = (max(flags.integer(f"{end}-{kind}-rev"), 0) for end in ("min", "max"))
    if 0 < highest < lowest:
        raise Exit(BAD_FEATURE, f"getMin{kind.title()}Rev(={lowest}) > getMax{kind.title()}Rev(={highest})")
    return lowest, highest


def _read_stream(client: RpcClient, request: rpc.RangeRequest) -> rpc.RangeResponse:
    """Return all parts of a range as one response. --command-timeout applies to them together."""
    deadline = client.deadline(USE_DEFAULT)
    assert deadline is not None
    response = rpc.RangeResponse()
    try:
        stream = client.open_stream(RANGE_STREAM_PATH, deadline, needs_leader=False)
        stream.write(request.SerializeToString())
        stream.finish_writing()
        while (message := stream.read(max(deadline - monotonic(), 0.0))) is not None:
            response.MergeFrom(rpc.RangeStreamResponse.FromString(message).range_response)
    except TimeoutError:
        raise EtcdError(DEADLINE_TEXT, DEADLINE_EXCEEDED) from None
    except EtcdError as error:
        raise client_error(error) from None
    return response


def check_range_flags(prefix: bool, from_key: bool) -> None:
    if prefix and from_key:
        raise Exit(BAD_ARGS, "`--prefix` and `--from-key` cannot be set at the same time, choose one")
