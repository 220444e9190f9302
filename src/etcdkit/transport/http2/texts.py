"""Texts that both implementations of HTTP/2 write in the same way."""

import re
from typing import Any


def percent_encode(text: str) -> bytes:
    """Return the text as a grpc-message: UTF-8, with everything outside of 0x20-0x7e, and '%', percent-encoded."""
    return re.sub(rb"[^ -~]|%", lambda found: b"%%%02X" % ord(found[0]), text.encode("utf-8", "replace"))


def peer_name(transport: Any) -> str:
    """Return `ip:port`, `[ip6]:port`, or the name that a unix socket's client is bound to."""
    address = transport.get_extra_info("peername")
    if isinstance(address, tuple):
        if address[0].startswith("::ffff:"):
            # An IPv4 client on a dual-stack socket.
            return f"{address[0][7:]}:{address[1]}"
        return f"[{address[0]}]:{address[1]}" if ":" in address[0] else f"{address[0]}:{address[1]}"
    # The client chooses this name: with a colon, it could pass for the address of another client.
    return str(address or "@").replace(":", "_")
