"""The error of the checks that follow a TLS handshake."""

import ssl


class TlsRefused(ssl.SSLError):
    """The certificate is valid, but not allowed here. `str()` is for the log.

    It is an SSLError because the event loops' own TLS expects no other error from a handshake.
    """

    def __str__(self) -> str:
        return str(self.args[0])
