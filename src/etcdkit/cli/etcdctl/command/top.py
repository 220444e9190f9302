"""etcdctl top: the busiest clients and prefixes of the last minute. Each member tells its own."""

import json
import sys
from collections.abc import Sequence
from typing import Final

from etcdkit.base.display.key_text import key_text, safe_text
from etcdkit.base.errors import UNIMPLEMENTED, EtcdError
from etcdkit.base.go.text import human_bytes
from etcdkit.cli.common.exits import BAD_ARGS, BAD_FEATURE, ERROR, Exit
from etcdkit.cli.etcdctl.command.member import chosen_endpoints, fetch_member_list
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc.traffic import NO_TOP_TEXT, TRAFFIC_TOP
from etcdkit.pb.member_identity import MemberIdentity
from etcdkit.pb.traffic_pb2 import TopRequest, TopResponse, TopRow

FORMATS: Final = ("simple", "table", "json")
RANGES: Final = frozendict({"depth": 4, "limit": 100})
NUMBERS: Final = ("requests", "writes", "refused", "bytes_received", "bytes_sent")
HEADINGS: Final = ("REQUESTS/S", "WRITES/S", "REFUSED/S", "RECEIVED/S", "SENT/S")


def run(session: Session) -> None:
    request = _read_request(session)
    results = [_ask(session, request, endpoints, identity) for endpoints, identity in _list_targets(session)]
    found = [result for result in results if result is not None]
    if session.format == "json":
        text = json.dumps([_as_json(*each) for each in found], separators=(",", ":")) + "\n"
    else:
        text = "\n".join(_as_text(*each) for each in found)
    sys.stdout.buffer.write(text.encode("utf-8", "surrogateescape"))
    if len(found) < len(results):
        raise Exit(ERROR)


def _list_targets(session: Session) -> list[tuple[Sequence[str], MemberIdentity | None]]:
    """Return the endpoints of each member, and with --cluster who must answer there."""
    if not session.flags.boolean("cluster"):
        return [([endpoint], None) for endpoint in chosen_endpoints(session)]
    listed = fetch_member_list(session)
    return [
        (member.clientURLs, MemberIdentity(cluster_id=listed.header.cluster_id, member_id=member.ID))
        for member in listed.members
        if member.clientURLs
    ]


def _ask(
    session: Session, request: TopRequest, endpoints: Sequence[str], identity: MemberIdentity | None
) -> tuple[str, TopResponse] | None:
    """Return the first endpoint at which the member answers, and its answer; or print why there is none."""
    failures = []
    for endpoint in endpoints:
        client = session.member_client(endpoint)
        try:
            top = client.call(TRAFFIC_TOP, request)
            if identity is not None:
                identity.check(top.header)
            return endpoint, top
        except EtcdError as error:
            reason = NO_TOP_TEXT if error.code == UNIMPLEMENTED else str(error)
            failures.append(safe_text(f"Failed to get the load of endpoint {endpoint} ({reason})") + "\n")
        finally:
            client.close()
    session.print_error("".join(failures))
    return None


def _read_request(session: Session) -> TopRequest:
    flags = session.flags
    session.settle()
    if session.words:
        raise Exit(BAD_ARGS, "top command accepts no arguments")
    if session.format not in FORMATS:
        raise Exit(BAD_FEATURE, f"top prints only the formats {', '.join(FORMATS)}")
    for name, most in RANGES.items():
        if not 1 <= flags.integer(name) <= most:
            raise Exit(BAD_ARGS, f"--{name} must be between 1 and {most}")
    order = flags.string("sort-by").lower()
    if order not in ("requests", "bytes"):
        raise Exit(BAD_ARGS, "--sort-by must be requests or bytes")
    return TopRequest(depth=flags.integer("depth"), limit=flags.integer("limit"), by_bytes=order == "bytes")


def _as_json(endpoint: str, top: TopResponse) -> dict[str, object]:
    def numbers(row: TopRow) -> dict[str, int]:
        return {name: getattr(row, name) for name in NUMBERS}

    return {
        "endpoint": endpoint,
        "seconds": round(top.seconds, 3),
        "is_sampled": top.is_sampled,
        "total": numbers(top.total),
        "clients": [{"address": row.address, "user": key_text(row.user), **numbers(row)} for row in top.clients],
        "prefixes": [{"prefix": key_text(row.prefix), **numbers(row)} for row in top.prefixes],
        "other_clients": numbers(top.other_clients),
        "other_prefixes": numbers(top.other_prefixes),
    }


def _as_text(endpoint: str, top: TopResponse) -> str:
    clients = [(f"{safe_text(row.address)} {key_text(row.user)}".rstrip(), row) for row in top.clients]
    prefixes = [(key_text(row.prefix), row) for row in top.prefixes]
    total = f"{'about ' * top.is_sampled}{top.total.requests}"
    lines = [f"{safe_text(endpoint)}: {total} requests in the last {top.seconds:.0f} s"]
    for title, rows, other in (("CLIENT", clients, top.other_clients), ("PREFIX", prefixes, top.other_prefixes)):
        lines += ["", _line(HEADINGS, title)]
        for name, row in rows + [("(other)", other)] * bool(other.requests or other.bytes_sent):
            rates = [f"{count / top.seconds:.1f}" for count in (row.requests, row.writes, row.refused)]
            sizes = [human_bytes(round(size / top.seconds)) for size in (row.bytes_received, row.bytes_sent)]
            lines.append(_line(rates + sizes, name))
    return "\n".join(lines) + "\n"


def _line(cells: Sequence[str], name: str) -> str:
    """The name comes last: it may be long."""
    return "".join(f"{cell:>10}  " for cell in cells) + name
