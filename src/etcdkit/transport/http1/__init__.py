"""HTTP/1.1.

Servers: `server` runs ASGI applications, `late_server` builds it on demand, `plain` is its fast path.
Clients: `client` is one connection, `fetch` one request to a URL, `message` parses responses.
Two more have needs of their own: `transport.peer.connection` serves raft's streams, `admin.http` blocks.
"""
