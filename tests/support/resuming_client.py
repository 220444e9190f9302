"""A blocking TLS client that offers the session of its last connection, as curl and Java do."""

import contextlib
import socket
import ssl

from tests.support.certificates import Pair
from tests.support.patience import PATIENCE_SECONDS

HTTP1 = b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n"
HTTP2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"


class ResumingClient:
    def __init__(self, pair: Pair, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3, *, tickets: bool = True) -> None:
        """Without `tickets`, TLS 1.2 resumes by the id of a session that the server keeps."""
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname = False
        self.context.verify_mode = ssl.CERT_NONE
        self.context.maximum_version = version
        if not tickets:
            self.context.options |= ssl.OP_NO_TICKET
        self.context.load_cert_chain(pair.cert, pair.key)
        self.session: ssl.SSLSession | None = None

    def visit(self, port: int, request: bytes = HTTP1) -> str:
        """Return "refused", or how it got an answer: "full" handshake or "resumed"."""
        result = "refused"
        with (
            contextlib.suppress(ssl.SSLError, ConnectionError),
            socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as raw,
            self.context.wrap_socket(raw, session=self.session) as tls,
        ):
            with contextlib.suppress(ssl.SSLError, ConnectionError):
                tls.sendall(request)
            with contextlib.suppress(ssl.SSLError, ConnectionError):
                if tls.recv(4096):
                    result = "resumed" if tls.session_reused else "full"
            self.session = tls.session
            tls.unwrap()  # OpenSSL drops the session of a connection that is cut
        return result
