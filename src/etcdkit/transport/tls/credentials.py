"""SSL contexts, built from the certificate, key and CA files and rebuilt when a file changes.

    credentials = Credentials(settings, log)
    credentials.check()                   raises TlsFilesError with the text with which etcd refuses to start
    credentials.server_context()          for one handshake; the same object until a file changes or it is spent

Rules
  * `dial.from_files` has the rules for changed files. The list of revoked certificates differs: see `revocation`.
  * Checking the files costs a few system calls per handshake, which takes hundreds of microseconds anyway.
  * Servers are held to the allowed names, as in etcd, and to the list of revoked certificates: a member reads raft
    messages from connections that it has opened itself.

etcd also re-reads certificates and keys, but keeps the CAs that it started with.
"""

import functools
import json
import logging
import ssl
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from etcdkit.base.certificates.expiry import find_bundle_expiry, find_first_expiry
from etcdkit.base.certificates.pem import PemFile
from etcdkit.base.certificates.x509 import CLIENT_AUTH, X509Fields, find_namesakes, read_certificates
from etcdkit.base.log import log_error, log_info, log_warn
from etcdkit.transport.dial.chains import WRONG_PURPOSE, read_chains
from etcdkit.transport.dial.context import (
    WRONG_ISSUER,
    ClientContext,
    load_key_pair,
    make_context,
    set_successor,
    trust,
    without_added_cas,
)
from etcdkit.transport.dial.from_files import FileState, FromFiles, find_file_state
from etcdkit.transport.dial.from_files import TlsFilesError as TlsFilesError
from etcdkit.transport.dial.names import Certificate, common_name, is_name_valid
from etcdkit.transport.tls.ciphers import DEFAULT_SUITES, openssl_names
from etcdkit.transport.tls.errors import TlsRefused
from etcdkit.transport.tls.files import KeyPair, read_authorities, read_key_pair
from etcdkit.transport.tls.own_certificate import CURES, CertificateFault, find_own_fault, is_sound
from etcdkit.transport.tls.revocation import RevocationList
from etcdkit.transport.tls.sessions import ServerContext, digest_owners
from etcdkit.transport.tls.settings import TlsSettings

if TYPE_CHECKING:
    from etcdkit.transport.tls.lenient import LenientContext

_VERSIONS: Final = {"TLS1.2": ssl.TLSVersion.TLSv1_2, "TLS1.3": ssl.TLSVersion.TLSv1_3}
# As in etcd: only HTTP/2 is offered; a client that does not want it uses HTTP/1.1.
ALPN_HTTP2: Final = ("h2",)


class Credentials:
    """The certificates of one side, server or client, and the CAs that it trusts."""

    def __init__(self, settings: TlsSettings, log: logging.Logger, *, alpn: Sequence[str] = ALPN_HTTP2) -> None:
        """`alpn` are the protocols that the server side offers."""
        self.settings = settings
        self._alpn = list(alpn)
        self.log = log
        self._has_seen_odd_usage = False
        self._skipped: dict[str, FileState | None] = {}  # By path, the state at the last warning.
        self.revoked = RevocationList(settings.crl_file) if settings.crl_file else None
        served = (settings.cert_file, settings.key_file)
        shown = (settings.client_cert_file or settings.cert_file, settings.client_key_file or settings.key_file)

        def warn(error: Exception) -> None:
            log_warn(log, "failed to create cert", error=str(error))

        self._server_pair = FromFiles(served, functools.partial(read_key_pair, *served, self._warn_of_skipped), warn)
        self._client_pair = FromFiles(shown, functools.partial(read_key_pair, *shown, self._warn_of_skipped), warn)
        self._authorities: FromFiles[PemFile] = FromFiles((settings.trusted_ca_file,), self._read_authorities, warn)
        self._server: ServerContext | LenientContext | None = None
        self._server_parts: tuple[object, ...] = ()  # What it was built from.
        self._client_for = functools.lru_cache(maxsize=2)(self._make_client)  # With and without ALPN.

    def check(self) -> None:
        """Load all files once. Raise TlsFilesError if that fails."""
        _check_settings(self.settings)
        if not self.settings.is_empty:
            self.server_context()
        self.client_context()
        try:
            if self.revoked is not None:
                self.revoked.refresh()
        except TlsRefused as error:
            log_warn(self.log, "every certificate is refused until the CRL file can be read", error=str(error))

    def server_context(self) -> ServerContext | LenientContext:
        """Return the context for an accepted connection. Raise TlsFilesError if there has never been a valid one."""
        pair, authorities = self._server_pair.get(), self._find_authorities()
        # With the CRL: a client whose certificate was replaced would otherwise resume the session of the revoked one.
        parts = (pair, authorities, find_file_state(self.settings.crl_file), self._has_seen_odd_usage)
        if self._server is None or self._server_parts != parts or self._server.is_spent:
            self._server, self._server_parts = self._make_server(pair, authorities), parts
        return self._server

    def client_context(self, alpn: tuple[str, ...] = ()) -> ClientContext:
        """Return the context for a connection to a server. Raise TlsFilesError if there has never been a valid one."""
        pair = None if self.settings.is_empty else self._client_pair.get()
        authorities = None if self.settings.is_self_signed else self._find_authorities()
        return self._client_for(pair, authorities, alpn)

    def grpc_context(self) -> ssl.SSLContext:
        """Return a context that a gRPC client may keep: each connection uses the files of its moment.

        Raise TlsFilesError.
        """
        self.client_context(ALPN_HTTP2)
        context = ClientContext(ssl.PROTOCOL_TLS_CLIENT)
        set_successor(context, lambda: self.client_context(ALPN_HTTP2))
        return context

    def find_own_fault(self, hosts: Sequence[str], *, is_peer: bool) -> tuple[str, CertificateFault] | None:
        """Return the certificate file that members or clients would refuse under one of these names, and why."""
        if self.settings.is_empty or self.settings.is_self_signed:
            return None
        pair, shown, trusted = self._server_pair.get(), self._client_pair.get().cert, self._find_authorities()
        authorities = trusted.content if trusted else b""
        fault = find_own_fault(self.client_context(), pair, authorities, hosts)
        if fault and fault.code in WRONG_ISSUER and not (is_peer or fault.is_valid_in_go):
            # Clients have CA files of their own, so the chain itself counts as trusted.
            fault = find_own_fault(make_context(pair.cert), pair, b"", hosts)
            fault = None if fault and fault.code in WRONG_ISSUER else fault
        own = read_certificates(shown.content) if is_peer and self.settings.wants_client_certificates else ()
        signers = [each for each in read_certificates(authorities) if any(map(each.may_have_signed, own))]
        if not fault and not all(each.allows(CLIENT_AUTH) for each in (*own, *signers)):
            return shown.path, CertificateFault(WRONG_PURPOSE, f"it is not valid for clients; {CURES[WRONG_PURPOSE]}")
        return (pair.cert.path, fault) if fault else None

    def note_refusal(self, error: BaseException, tls: ssl.SSLObject | None) -> None:
        """If OpenSSL has refused a client only for its key usage, Go's rule decides from now on: it tries again."""
        if getattr(error, "verify_code", None) == WRONG_PURPOSE and isinstance(tls, ssl.SSLObject):
            with suppress(ssl.SSLError):
                # OpenSSL has found a way to a trusted CA, but has not checked the signatures yet.
                self._has_seen_odd_usage |= is_sound(read_chains(tls)[1], CLIENT_AUTH)

    def check_allowed_name(self, certificate: Certificate) -> None:
        """Raise TlsRefused unless the certificate of a client or server has one of the allowed names."""
        names, hosts = self.settings.allowed_cns, self.settings.allowed_hostnames
        has_name = not names or (certificate and common_name(certificate) in names)
        if not has_name or (hosts and not any(is_name_valid(certificate, host) for host in hosts)):
            raise TlsRefused("client certificate authentication failed")

    def find_expiries(self) -> dict[str, int]:
        """Return, by path, when the first certificate of each file expires. The last good content is the one in use."""
        own: list[PemFile] = []
        bundle = None
        with suppress(TlsFilesError):  # files that no port needs are not checked at the start
            if not self.settings.is_empty:
                own += [self._server_pair.get().cert, self._client_pair.get().cert]
            bundle = self._find_authorities()
        ends = {}
        if bundle:
            ends[bundle.path] = find_bundle_expiry(bundle.content, [file.content for file in own], now=time.time())
        ends |= {file.path: find_first_expiry(file.content) for file in own}
        return {path: end for path, end in ends.items() if end is not None}

    def list_authorities(self) -> Sequence[X509Fields]:
        """Return the certificates of the CA file, if there is one."""
        with suppress(TlsFilesError):  # files that no port needs are not checked at the start
            if bundle := self._find_authorities():
                return read_certificates(bundle.content)
        return ()

    def find_trusted(self) -> frozenset[bytes] | None:
        """Return the CAs of the file, as in `ClientChain`. Return None unless all of it can be read now."""
        path, found = self.settings.trusted_ca_file, self.list_authorities()
        is_whole = self._authorities.is_current and self._skipped.get(path) != find_file_state(path)
        return digest_owners(found) if found and is_whole else None

    def _find_authorities(self) -> PemFile | None:
        """Return None if the system's CAs count."""
        return self._authorities.get() if self.settings.trusted_ca_file else None

    def _read_authorities(self) -> PemFile:
        file = read_authorities(self.settings.trusted_ca_file, self._warn_of_skipped)
        if self._authorities.value is not None and not read_certificates(file.content):
            raise TlsFilesError(f"{file.path} has no certificate; the CAs that it had stay trusted")
        return file

    def _warn_of_skipped(self, path: str) -> None:
        """Warn once for each change: files that are not usable are read again at each handshake."""
        if (state := find_file_state(path)) != self._skipped.get(path):
            self._skipped[path] = state
            log_warn(self.log, "skipped a PEM block that is incomplete or not valid base64", path=path)

    # -- creation

    def _make_server(self, pair: KeyPair, authorities: PemFile | None) -> ServerContext | LenientContext:
        context = ServerContext(ssl.PROTOCOL_TLS_SERVER)
        self._set_common(context)
        if self.settings.wants_client_certificates:
            # The certificates of the clients are probably made like this side's own.
            is_odd = any(own.lacks_digital_signature for own in read_certificates(pair.cert.content)[:1])
            if is_odd or self._has_seen_odd_usage or (authorities and find_namesakes(authorities.content)):
                if lenient := self._make_lenient(context, pair, authorities):
                    return lenient
            trust(context, authorities)
            context.verify_mode = ssl.CERT_REQUIRED
        load_key_pair(context, pair.cert, pair.key, b"")
        context.set_alpn_protocols(self._alpn)
        # As in Go: one session ticket is enough for a client that reconnects.
        context.num_tickets = 1
        return context

    def _make_lenient(self, model: ServerContext, pair: KeyPair, authorities: PemFile | None) -> LenientContext | None:
        """Return None if the installed pyOpenSSL does not work. `ssl` then serves all clients that it accepts."""
        try:
            from etcdkit.transport.tls import lenient, lenient_check  # the library is large

            lenient_check.check_library()
            context = lenient.LenientContext(model, pair, authorities, self._alpn)
        except Exception as error:
            log_error(
                self.log,
                "pyOpenSSL does not work; client certificates that only upstream accepts are refused",
                cert_file=pair.cert.path,
                error=f"{type(error).__name__}: {error}",
                advice="upgrade etcdkit, or install an earlier pyOpenSSL; then restart",
            )
            return None
        log_info(self.log, "using pyOpenSSL to verify clients as upstream does", cert_file=pair.cert.path)
        return context

    def _make_client(self, pair: KeyPair | None, authorities: PemFile | None, alpn: Sequence[str]) -> ClientContext:
        context = make_context(authorities, verify=not self.settings.is_self_signed)
        for each in context.with_fallbacks():
            each.check_allowed = self._check_server
            self._set_common(each)
            if alpn:
                each.set_alpn_protocols(alpn)
        if pair is not None:
            load_key_pair(context, without_added_cas(pair.cert), pair.key, b"")
        return context

    def _check_server(self, certificate: Certificate, sent: Sequence[X509Fields]) -> None:
        self.check_allowed_name(certificate)
        if self.revoked is not None:
            self.revoked.refresh()
            self.revoked.check_server(sent)

    def _set_common(self, context: ssl.SSLContext) -> None:
        settings = self.settings
        context.minimum_version = _VERSIONS.get(settings.min_version, ssl.TLSVersion.TLSv1_2)
        if settings.max_version:
            context.maximum_version = _VERSIONS[settings.max_version]
        context.options |= ssl.OP_NO_RENEGOTIATION
        # Some builds of Python set this, and a connection that was cut would look like one that has ended.
        context.options &= ~getattr(ssl, "OP_IGNORE_UNEXPECTED_EOF", ssl.Options(0))  # OpenSSL 3 has it
        names = openssl_names(settings.cipher_suites or DEFAULT_SUITES)
        if not names:
            # Only suites of TLS 1.3 were named, or ones that OpenSSL no longer has: nothing is left for TLS 1.2.
            context.minimum_version = ssl.TLSVersion.TLSv1_3
            return
        try:
            context.set_ciphers(":".join(names))
        except ssl.SSLError as error:
            raise TlsFilesError(f"no cipher suite of {list(settings.cipher_suites)} can be used: {error}") from None


def _check_settings(settings: TlsSettings) -> None:
    cert, key = settings.client_cert_file, settings.client_key_file
    if not settings.is_empty and bool(cert) != bool(key):
        raise TlsFilesError(
            f"ClientKeyFile and ClientCertFile must both be present or both absent: key: {key}, cert: {cert}]"
        )
    if settings.allowed_cn and settings.allowed_hostname:
        cns, hosts = (" ".join(map(json.dumps, names)) for names in (settings.allowed_cns, settings.allowed_hostnames))
        raise TlsFilesError(
            f"AllowedCNs and AllowedHostnames are mutually exclusive (cns=[{cns}], hostnames=[{hosts}])"
        )
