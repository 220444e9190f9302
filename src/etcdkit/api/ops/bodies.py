"""Reads request bodies, up to a limit."""

from typing import Final

from starlette.requests import ClientDisconnect, Request

# Upstream's limit for requests between members; the longest real request has some fifty bytes.
PEER_BODY_BYTES_MAX: Final = 64 * 1024


async def read_body(request: Request, bytes_max: int = PEER_BODY_BYTES_MAX) -> bytes | None:
    """Return the body; None if it is too long, or if the client disconnected."""
    body = b""
    try:
        async for piece in request.stream():
            body += piece
            if len(body) > bytes_max:
                return None
    except ClientDisconnect:
        return None
    return body
