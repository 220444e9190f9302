"""etcdctl cluster-health: reads every member's /health.

A member that accepts a connection, but does not answer, fails after --total-timeout. The original waits for ever.
"""

import sys
import time
from math import inf
from typing import Final

from etcdkit.admin.http import HttpMessage, Limits, NoResponse, exchange
from etcdkit.base.go.text import quote_text
from etcdkit.base.go.urls import UrlError, parse_url
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl2.answers import read_record
from etcdkit.cli.etcdctl2.client import ClientError
from etcdkit.cli.etcdctl2.exits import NOT_HEALTHY, Failure, end_well_when_interrupted, server_error_line
from etcdkit.cli.etcdctl2.members import ListedMember, V2MembersClient
from etcdkit.cli.etcdctl2.output import print_line
from etcdkit.cli.etcdctl2.session import V2Session

PAUSE_SECONDS: Final = 10


def run(session: V2Session) -> None:
    forever = session.flags.boolean("forever")
    if forever:
        end_well_when_interrupted()
    try:
        session.check_tls_files()
    except Exit as error:
        raise server_error_line(error) from None
    client = session.new_client()
    session.print_endpoints(client)
    client.trace = session.trace
    try:
        members = V2MembersClient(client).list_all(inf)
    except ClientError:
        print_line("cluster may be unhealthy: failed to list members")
        raise
    while True:
        count = sum([_check(session, member) for member in members])
        state = "healthy" if count == len(members) else "degraded" if count else "unavailable"
        print_line(f"cluster is {state}")
        if not forever:
            if count < len(members):
                raise Failure(NOT_HEALTHY)
            return
        print_line(f"\nnext check after {PAUSE_SECONDS} second...\n")
        sys.stdout.flush()
        time.sleep(PAUSE_SECONDS)


def _check(session: V2Session, member: ListedMember) -> bool:
    """Print and return whether a member is healthy, as reported by the first of its URLs that answers."""
    if not member.client_urls:
        print_line(f"member {member.id} is unreachable: no available published client urls")
        return False
    for url in member.client_urls:
        try:
            is_healthy = _ask(session, url)
        except (ClientError, NoResponse, UrlError) as error:
            print_line(f"failed to check the health of member {member.id} on {url}: {error}")
            continue
        state = "healthy" if is_healthy else "unhealthy"
        print_line(f"member {member.id} is {state}: got {state} result from {url}")
        return is_healthy
    print_line(f"member {member.id} is unreachable: [{' '.join(member.client_urls)}] are all unreachable")
    return False


def _ask(session: V2Session, url: str) -> bool:
    until = session.until()
    limits = Limits(head=until, whole=until, dial=until)
    parsed = parse_url(url)
    try:
        answer = exchange(parsed, HttpMessage("GET", f"{parsed.path}/health"), limits=limits, tls=session.tls)
    except NoResponse as error:
        raise NoResponse(f"Get {quote_text(f'{url}/health')}: {error}") from None
    except TimeoutError:
        raise NoResponse(f"Get {quote_text(f'{url}/health')}: context deadline exceeded") from None
    return read_record(answer).get("health") in ("true", True)
