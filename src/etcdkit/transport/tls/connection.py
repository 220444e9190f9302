"""One TLS connection: a protocol towards the socket, a transport towards the application, OpenSSL in between.

    socket > data_received > BIO > handshake ......... then > read > application.data_received
    socket < raw.write     < BIO <                                   < application's transport.write

The application's protocol is created only after the handshake, once the other side's certificate is accepted; it never
sees data of a refused connection.

Rules
  * The SSL context is fetched when the first bytes arrive, so a handshake uses the certificate files of that moment.
  * When the handshake is refused, OpenSSL's alert is sent before the connection is closed.
  * The handshake, checks included, must end within 10 s of the accept, or of the end of its wait for the limiter.
  * Each read of the socket is decrypted and delivered at once. While the application's reader is paused it gets
    nothing, and the socket is not read: at most one read waits, limited by the loop's buffer (256 KiB).
  * If the stream ends without the other side's close_notify, the application gets a ConnectionResetError.

`loop.start_tls` is not used because uvloop lost connections with it, nor the loops' own TLS: its context could not
change, and a refused client would get no alert.
"""

import asyncio
import ssl
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from etcdkit.transport.dial.names import common_name
from etcdkit.transport.dial.reasons import logged_reason
from etcdkit.transport.host_names import look_up

_WantRead: Final = ssl.SSLWantReadError
# The size limit of a TLS record; OpenSSL returns at most one record at a time.
READ_BYTES: Final = 16 * 1024
HANDSHAKE_SECONDS = 10.0  # not Final, so that tests can change it in the compiled module


class _Records:
    """The methods that each record passes. To look them up each time took a fifth as long as OpenSSL's work."""

    def __init__(self, tls: ssl.SSLObject, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, raw: Any) -> None:
        self.has_own_buffer = not isinstance(tls, ssl.SSLObject)  # pyOpenSSL has one
        inner: Any = getattr(tls, "_sslobj", tls)  # the methods of SSLObject only call these
        self.decrypt: Callable[[int], bytes] = inner.read
        self.encrypt: Any = inner.write
        self.feed: Any = incoming.write
        self.take_output: Any = outgoing.read
        self.send: Any = raw.write


class TlsConnection(asyncio.Protocol):
    """One connection with TLS; see the top of the file. Each side has a subclass.

    It has the methods of `asyncio.Transport` without inheriting them: a compiled class cannot have a base with slots.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, make_app: Callable[[], asyncio.Protocol]) -> None:
        self._loop = loop
        self._make_app = make_app
        self._raw: Any = None  # The asyncio transport of the socket; None before and after the connection.
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._tls: ssl.SSLObject | None = None
        self._records: _Records | None = None  # From the end of the handshake until the connection is lost.
        self._app: Any = None  # Invariant: not None <=> the handshake has succeeded.
        self._common_name: str | None = None  # That of the other side's certificate.
        self._timer: asyncio.TimerHandle | None = None
        self._is_over = False  # Whether the handshake has ended, with or without success.
        self._is_closing = self._is_paused = self._is_reading_later = self._has_ended = False
        self._is_writing_paused = False
        self._broken: ConnectionResetError | None = None  # Why this side dropped the connection.

    @property
    def remote_address(self) -> str:
        """For the log; empty on a unix socket."""
        peer = self.get_extra_info("peername")
        return f"{peer[0].removeprefix('::ffff:')}:{peer[1]}" if isinstance(peer, tuple) else ""

    # -- what each side does in its own way

    def _begin(self, first_bytes: bytes) -> None:
        """A server sets `_tls`, and calls `_shake` or waits for `go_on`. A client has set it before."""

    def _check(self) -> partial[None] | None:
        """Check the other side's certificate. Raise an SSLError, or return the rest of the check, which blocks."""
        return None

    def _ended(self, error: BaseException | None) -> None:
        """The handshake has ended: with success, or refused, disconnected or timed out."""

    # -- protocol methods, called for the socket

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._raw = transport
        self._start_timer()

    def data_received(self, data: bytes) -> None:
        if self._records is not None:
            self._records.feed(data)
            self._deliver()
            return
        if self._is_over:
            return
        self._incoming.write(data)
        if self._tls is not None:
            self._shake()
        else:
            self._begin(data)

    def eof_received(self) -> bool:
        self._incoming.write_eof()
        if self._app is not None:
            self._deliver()
        return self._has_ended and not self._is_closing  # The application still has something to send.

    def pause_writing(self) -> None:
        self._is_writing_paused = True
        if self._app is not None:
            self._app.pause_writing()

    def resume_writing(self) -> None:
        self._is_writing_paused = False
        if self._app is not None:
            self._app.resume_writing()

    def connection_lost(self, exc: BaseException | None) -> None:
        self._end_handshake(exc or EOFError("EOF"))
        self._raw = self._records = None
        app, self._app = self._app, None
        if app is not None:
            app.connection_lost(exc or self._broken)
        # A reference cycle may keep this object for hours, and the buffers are as large as the largest write.
        self._tls = None
        self._incoming = self._outgoing = ssl.MemoryBIO()

    # -- handshake

    def go_on(self) -> None:
        """The handshake limiter has room for this handshake now."""
        if self._raw is None or self._is_over:
            return
        self._start_timer()
        self._raw.resume_reading()
        self._shake()

    def _start_timer(self) -> None:
        self._timer = self._loop.call_later(HANDSHAKE_SECONDS, self._give_up, TimeoutError("i/o timeout"))

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _give_up(self, error: Exception) -> None:
        raw = self._raw
        self._end_handshake(error)
        if raw is not None:
            raw.abort()

    def _shake(self) -> None:
        assert self._tls is not None
        try:
            self._tls.do_handshake()
            self._send()
            later = self._check()
        except _WantRead:
            self._send()
        except ssl.SSLError as error:
            self._refuse(error)
        else:
            if later is None:
                self._open()
            else:
                self._raw.pause_reading()
                look_up(later).add_done_callback(self._on_checked)

    def _on_checked(self, checked: asyncio.Future[None]) -> None:
        """The blocking check has finished."""
        error = None if checked.cancelled() else checked.exception()
        if self._is_over or self._raw is None:
            return
        if error is not None:
            self._refuse(error)
            return
        self._raw.resume_reading()
        self._open()

    def _refuse(self, error: BaseException) -> None:
        raw = self._raw
        self._end_handshake(error)
        if raw is not None:
            self._send()
            raw.close()

    def _end_handshake(self, error: BaseException | None) -> None:
        self._stop_timer()
        if not self._is_over:
            self._is_over = True
            self._ended(error)

    def _open(self) -> None:
        assert self._tls is not None
        # Read at once: after an error on the connection, `ssl` no longer returns the certificate.
        certificate = self._tls.getpeercert()
        self._common_name = common_name(certificate) if certificate else None
        self._end_handshake(None)
        self._records = _Records(self._tls, self._incoming, self._outgoing, self._raw)
        self._app = self._make_app()
        self._app.connection_made(self)
        if self._is_writing_paused and self._app is not None:
            self._app.pause_writing()
        self._deliver()

    # -- application data

    def _deliver(self) -> None:
        """Pass on received data, while the application reads."""
        records, incoming = self._records, self._incoming
        assert records is not None
        try:
            while not (self._is_paused or self._is_closing) and self._app is not None:
                data = records.decrypt(READ_BYTES)
                if not data:
                    self._on_end()
                    break
                self._app.data_received(data)
                # This was the end of a record and nothing follows: another read would only raise an exception.
                if len(data) < READ_BYTES and not (records.has_own_buffer or incoming.pending or incoming.eof):
                    break
        except _WantRead:
            pass
        except ssl.SSLZeroReturnError:
            self._on_end()
        except ssl.SSLError as error:
            # The stream ended without close_notify, or a record is invalid: nothing after it can be trusted.
            self._broken = ConnectionResetError(logged_reason(error))
            self._send()
            self.abort()
        self._send()

    def _on_end(self) -> None:
        """The other side will send no more data."""
        if self._has_ended or self._app is None:
            return
        self._has_ended = True
        if not self._app.eof_received():
            self.close()

    def _send(self) -> None:
        if self._outgoing.pending and self._raw is not None:
            self._raw.write(self._outgoing.read())

    # -- transport methods, called by the application

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        self._app = protocol

    def get_protocol(self) -> asyncio.BaseProtocol:
        return self._app  # type: ignore[no-any-return]

    def write(self, data: bytes | bytearray | memoryview) -> None:
        records = self._records
        if records is not None and data and not self._is_closing:
            records.encrypt(data)
            records.send(records.take_output())

    def writelines(self, list_of_data: Any) -> None:
        self.write(b"".join(list_of_data))

    def can_write_eof(self) -> bool:
        return False

    def is_closing(self) -> bool:
        return self._is_closing or self._raw is None or bool(self._raw.is_closing())

    def close(self) -> None:
        """Send close_notify without waiting for the answer, and close once all data is sent."""
        if self._is_closing or self._raw is None:
            return
        self._is_closing = True
        try:
            if self._tls is not None:
                self._tls.unwrap()
        except ssl.SSLError, OSError:
            pass  # The answer to close_notify, which is not waited for.
        self._send()
        self._raw.close()

    def abort(self) -> None:
        self._is_closing = True
        if self._raw is not None:
            self._raw.abort()

    def pause_reading(self) -> None:
        self._is_paused = True
        if self._raw is not None:
            self._raw.pause_reading()

    def resume_reading(self) -> None:
        self._is_paused = False
        if self._raw is None:
            return
        self._raw.resume_reading()
        if not self._is_reading_later:
            self._is_reading_later = True
            self._loop.call_soon(self._deliver_rest)

    def _deliver_rest(self) -> None:
        self._is_reading_later = False
        if self._app is not None:
            self._deliver()

    def is_reading(self) -> bool:
        return not self._is_paused

    def get_write_buffer_size(self) -> int:
        return 0 if self._raw is None else int(self._raw.get_write_buffer_size())

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        if self._raw is not None:
            self._raw.set_write_buffer_limits(high, low)

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if name == "sslcontext" and self._tls is not None:  # by this, uvicorn and asyncio's streams recognize TLS
            return self._tls.context
        if name == "ssl_object":
            return self._tls
        if name == "common_name":
            return default if self._common_name is None else self._common_name
        return default if self._raw is None else self._raw.get_extra_info(name, default)


class DialedConnection(TlsConnection):
    """The client's side. `outcome` gets the error of the handshake, or None."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, make: Callable[[], Any], context: ssl.SSLContext, host: str
    ) -> None:
        super().__init__(loop, make)
        self.outcome: asyncio.Future[BaseException | None] = loop.create_future()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._shake()

    def _ended(self, error: BaseException | None) -> None:
        if not self.outcome.done():
            self.outcome.set_result(error)
