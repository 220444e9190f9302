"""The JSON gateway of the real etcd and ours: the same requests, the same bytes back."""

import re
from pathlib import Path
from typing import Final

from tests.compat import gateway_requests
from tests.compat.gateway_requests import Answer, Request, ask
from tests.support.compat.both import run_on_both
from tests.support.harness import EtcdProcess

# Sizes, versions and times are each server's own.
BLURRED: Final = re.compile(rb'"(version|raft_term|etcdserver)":"[0-9.]+"')
# What is left of a thousand seconds.
REMAINING: Final = re.compile(rb'"TTL":"9\d\d"')


def blurred(answer: Answer, request: Request) -> Answer:
    status, headers, body = answer
    if request.path == "/version":
        body = BLURRED.sub(b"", body)
    return status, headers, REMAINING.sub(b'"TTL":"9.."', body)


def test_every_request_is_answered_alike(tmp_path: Path) -> None:
    def script(server: EtcdProcess) -> list[Answer]:
        return [blurred(ask(server, request), request) for request in gateway_requests.ALL]

    both = run_on_both(tmp_path, script)

    assert len(gateway_requests.ALL) > 150
    different = [
        f"{request.method} {request.path} {request.body[:200]!r}\n  theirs {theirs}\n  ours   {ours}"
        for request, theirs, ours in zip(gateway_requests.ALL, both.theirs, both.ours, strict=True)
        if theirs != ours
    ]
    assert not different, "\n".join(different)
