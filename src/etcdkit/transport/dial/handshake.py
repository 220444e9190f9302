"""The client's TLS handshake on a socket, and the checks that `aio_handshake` shares.

Rules
  * The caller gets a connection only after all checks have passed. They are called here, not from a subclass of a
    socket, because libraries that patch `ssl` bypass such subclasses.
  * With a ClientContext, our check of the host name replaces OpenSSL's. Any other context is the user's own: it keeps
    its checks, and gets none of ours.
  * OpenSSL tries only one of several CAs with the same name, so the server is dialled again for each of the others.
"""

import socket
import ssl
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial

from etcdkit.base.certificates.x509 import SERVER_AUTH
from etcdkit.base.host.forks import fork_lock, keep_private
from etcdkit.transport.dial.chains import check_chain, read_chains, verify_error
from etcdkit.transport.dial.context import WRONG_ISSUER, WRONG_NAME, ClientContext, contexts_to_try
from etcdkit.transport.dial.names import is_name_valid, mismatch_text
from etcdkit.transport.dial.steps import Wait, when_ready


def handshake(
    connect: Callable[[], Generator[Wait, None, socket.socket]], context: ssl.SSLContext, name: str, alpn: Sequence[str]
) -> Generator[Wait, None, socket.socket]:
    """Return a connection to a server with a valid certificate for `name`. Raise OSError.

    `connect` makes a new plain connection. Only a non-blocking socket makes this generator yield.
    """
    remaining = contexts_to_try(context)
    while True:
        context = remaining.pop(0)
        sock = yield from connect()
        try:
            with configured(context, alpn):
                sock = secure = _wrap(context, sock, name)
                keep_private(secure)
            yield from when_ready(secure, partial(_advance, secure))
            check_server(context, secure)
            return secure
        except BaseException as error:
            sock.close()
            if not (remaining and is_wrong_issuer(error)):
                raise


def _wrap(context: ssl.SSLContext, sock: socket.socket, name: str) -> ssl.SSLSocket:
    wrap: Callable[..., ssl.SSLSocket] = context.wrap_socket
    if ssl.SSLSocket.__module__ in ("gevent.ssl", "eventlet.green.ssl") and wrap.__module__ == "ssl":
        # The context's class is from before the patch, which breaks its method. The library's own method does this.
        socket_class: Callable[..., ssl.SSLSocket] = ssl.SSLSocket
        wrap = partial(socket_class, _context=context)
    return wrap(sock, server_hostname=name, do_handshake_on_connect=False)


def _advance(secure: ssl.SSLSocket) -> None:
    # With a blocking socket, a silent server would keep the lock from all other handshakes.
    with fork_lock() if secure.gettimeout() == 0 else nullcontext():
        secure.do_handshake()


@contextmanager
def configured(context: ssl.SSLContext, alpn: Sequence[str], *, alerts: bool = False) -> Iterator[None]:
    """Set a context up for one connection, which copies the settings when it is wrapped. `check_server` must follow.

    A context cannot be copied, so gRPC and HTTP/1.1 share it under a lock. With `alerts`, OpenSSL checks the name, too:
    only then a refused server gets an alert, and can log the reason.
    """
    with fork_lock():
        if alpn:
            context.set_alpn_protocols(alpn)
        replaces_check = isinstance(context, ClientContext) and context.check_hostname and not alerts
        try:
            if replaces_check:
                context.check_hostname = False
            yield
        finally:
            if replaces_check:
                context.check_hostname = True


def check_server(context: ssl.SSLContext, tls: ssl.SSLSocket | ssl.SSLObject) -> None:
    """Raise an SSLError unless the finished handshake passes the checks that OpenSSL has not made."""
    if not isinstance(context, ClientContext):
        return
    if context.verify_mode == ssl.CERT_NONE:
        context.check_allowed({}, ())
        return
    if tls.context is not context:
        raise verify_error("a library has replaced ssl.SSLContext, so the trusted CAs are unknown; pass ssl_context=")
    sent, verified = read_chains(tls)
    check_chain(verified, SERVER_AUTH)
    certificate, host = tls.getpeercert() or {}, tls.server_hostname or ""
    if not is_name_valid(certificate, host):
        raise verify_error(mismatch_text(host), WRONG_NAME)
    context.check_allowed(certificate, sent)


def is_wrong_issuer(error: BaseException) -> bool:
    return getattr(error, "verify_code", None) in WRONG_ISSUER
