"""A member with an audit log, and its lines in short."""

import json
import re

from tests.support.event_loop import run
from tests.unit.api.traffic.member import running_member

LOCK = b"/v3lockpb.Lock/Lock"


def audited(directory, scenario, **settings):
    """Return the lines that a member writes during the scenario, without what all lines have."""
    path = directory / "audit.log"

    async def play():
        async with running_member(directory, audit_log=str(path), **settings) as member:
            await scenario(member)

    run(play())
    assert b"SECRET" not in path.read_bytes() and b"U0VDUkVU" not in path.read_bytes()
    lines = [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
    for line in lines:
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", line.pop("time"))
        if line["api"] == "member":
            continue
        host, _, port = line.pop("address").rpartition(":")
        assert port.isdigit()
        if host != "127.0.0.1":
            line["host"] = host
        if line["api"] == "grpc":
            del line["api"]
    return lines


def brief(lines, *names):
    return [tuple(line.get(name) for name in names) for line in lines]
