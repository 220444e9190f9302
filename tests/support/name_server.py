"""A name server with a table of records, on a real socket.

python -m tests.support.name_server RECORDS: serves a JSON table on port 53 of 127.0.0.1 until its standard input ends.
"""

import asyncio
import json
import sys
from typing import Any

import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset


class NameServer(asyncio.DatagramProtocol):
    """Answers from a table of `name type` to texts of records; other names are unknown."""

    def __init__(self, records: dict[str, list[str]]) -> None:
        self._records = records
        self.asked: list[str] = []

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, address: Any) -> None:
        query = dns.message.from_wire(data)
        question = query.question[0]
        name = question.name.to_text(omit_final_dot=True).lower()
        self.asked.append(f"{name} {dns.rdatatype.to_text(question.rdtype)}")
        answer = dns.message.make_response(query)
        texts = self._records.get(self.asked[-1])
        if texts is not None:
            answer.answer.append(dns.rrset.from_text_list(question.name, 60, "IN", question.rdtype, texts))
        elif not any(known.startswith(f"{name} ") for known in self._records):
            answer.set_rcode(dns.rcode.NXDOMAIN)
        self._transport.sendto(answer.to_wire(), address)


async def _serve(records: dict[str, list[str]]) -> None:
    loop = asyncio.get_running_loop()
    await loop.create_datagram_endpoint(lambda: NameServer(records), local_addr=("127.0.0.1", 53))
    print("ready", flush=True)
    await loop.run_in_executor(None, sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(_serve(json.loads(sys.argv[1])))
