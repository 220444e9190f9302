"""Deletes the keys of the v2 API, which has a store of its own."""

import json
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from urllib.parse import quote

from etcdkit.base.errors import EtcdError
from etcdkit.client.tls import default_context
from etcdkit.throwaway.target import REQUEST_SECONDS, Target


def delete_v2_keys(target: Target) -> None:
    """Delete all that a listing shows; nothing if the API is off or closed. Raise EtcdError if it refuses."""
    address = target.endpoints[0]
    connection = (
        HTTPSConnection(address, timeout=REQUEST_SECONDS, context=default_context(target.ca))
        if target.ca
        else HTTPConnection(address, timeout=REQUEST_SECONDS)
    )
    with closing(connection):
        listing = _ask(connection, "GET", "/?quorum=true")
        for node in json.loads(listing)["node"].get("nodes", ()) if listing else ():
            _ask(connection, "DELETE", f"{quote(node['key'])}?recursive=true")


def _ask(connection: HTTPConnection, verb: str, path: str) -> bytes:
    """Return the body; nothing for what does not exist."""
    try:
        connection.request(verb, f"/v2/keys{path}")
        response = connection.getresponse()
        body = response.read()
    except OSError, HTTPException:
        return b""  # the port serves gRPC alone, as with --listen-client-http-urls
    if response.status == HTTPStatus.UNAUTHORIZED and b"the v2 API is closed" in body:
        return b""  # by v3 authentication, so no test has written there
    if response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        raise EtcdError(f"the v2 API refuses {verb} {path}")
    return body if response.status == HTTPStatus.OK else b""
