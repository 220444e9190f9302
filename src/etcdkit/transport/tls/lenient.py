"""The server side of TLS by pyOpenSSL, for the client certificates that Go accepts and Python's `ssl` cannot.

    key usage without digitalSignature, or extended key usage `any`     Go ignores the first, and accepts the second
    CAs of one name                                                     OpenSSL tries only one of them

OpenSSL lets these errors pass in the handshake. After it, the chain is verified again from the start, with each CA.
A read and a write take 10 us more than with `ssl`, so only a port that meets such certificates uses this. It resumes no
sessions.
"""

import ipaddress
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, cast

from cryptography.hazmat.bindings.openssl.binding import Binding
from OpenSSL import SSL, crypto

from etcdkit.base.certificates.pem import PemFile
from etcdkit.base.certificates.x509 import ADDRESS, CLIENT_AUTH, DNS, X509Fields, find_namesakes, read_certificates
from etcdkit.transport.dial.chains import WRONG_PURPOSE, check_chain, read_chain, verify_error
from etcdkit.transport.dial.context import WRONG_ISSUER
from etcdkit.transport.tls.files import KeyPair
from etcdkit.transport.tls.revocation import identify
from etcdkit.transport.tls.sessions import ClientChain, digest_owners

_BYTES_AT_ONCE: Final = 64 * 1024
# OpenSSL has one error queue for each thread. pyOpenSSL leaves a failed signature check in it, and the next read of
# any connection would take that error for its own.
_clear_errors: Final = Binding.lib.ERR_clear_error
# By OpenSSL's codes.
_WRONG_SIGNATURE, _SELF_SIGNED = 7, 18
_TEXTS: Final = dict.fromkeys(WRONG_ISSUER, "unable to get local issuer certificate") | {
    9: "certificate is not yet valid",
    10: "certificate has expired",
    WRONG_PURPOSE: "unsuitable certificate purpose",
}


class LenientContext:
    """Has the methods of `ServerContext` that a server uses."""

    is_spent = False

    def __init__(self, model: ssl.SSLContext, pair: KeyPair, authorities: PemFile | None, alpn: list[str]) -> None:
        """Versions and cipher suites are those of `model`."""
        context = self.inner = SSL.Context(SSL.TLS_SERVER_METHOD)
        context.set_min_proto_version(model.minimum_version)
        context.set_max_proto_version(max(model.maximum_version, 0))
        suites = [each["name"] for each in model.get_ciphers() if each["protocol"] != "TLSv1.3"]
        context.set_cipher_list(":".join([*suites, "@SECLEVEL=2"]).encode())
        context.set_options(SSL.OP_NO_TICKET | SSL.OP_NO_RENEGOTIATION | SSL.OP_CIPHER_SERVER_PREFERENCE)
        context.set_session_cache_mode(SSL.SESS_CACHE_OFF)
        names, none = [name.encode() for name in alpn], SSL.NO_OVERLAPPING_PROTOCOLS
        context.set_alpn_select_callback(lambda _, offered: next((each for each in names if each in offered), none))
        contents = [authorities.content, *find_namesakes(authorities.content)] if authorities else [b""]
        context.set_verify(SSL.VERIFY_PEER | SSL.VERIFY_FAIL_IF_NO_PEER_CERT, partial(_may_go_on, len(contents) > 1))
        with pair.cert.in_memory() as cert, pair.key.in_memory() as key:
            context.use_certificate_chain_file(cert)
            context.use_privatekey_file(key)
        if authorities is None:
            context.set_default_verify_paths()
        self._stores = [cast(crypto.X509Store, context.get_cert_store()), *(crypto.X509Store() for _ in contents[1:])]
        for store, content in zip(self._stores, contents, strict=True):
            store.set_flags(crypto.X509StoreFlags.PARTIAL_CHAIN)
            for each in read_certificates(content):
                store.add_cert(crypto.load_certificate(crypto.FILETYPE_ASN1, each.der))

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *, server_side: bool) -> ssl.SSLObject:
        return cast(ssl.SSLObject, _LenientSide(self, incoming, outgoing))

    def note_handshake(self, tls: _LenientSide) -> ClientChain:
        """Verify the client's chain, and return it. Raise an SSLError."""
        own, others = tls.inner.get_peer_certificate(), tls.inner.get_peer_cert_chain() or []
        assert own is not None
        errors = []
        for store in self._stores:
            try:
                verified = _read(crypto.X509StoreContext(store, own, others).get_verified_chain())
                check_chain(verified, CLIENT_AUTH)
                return ClientChain(identify(_read([own, *others])), digest_owners(verified))
            except crypto.X509StoreContextError as error:
                errors.append(verify_error(str(error)))
            finally:
                _clear_errors()
        raise errors[0]


def _read(chain: list[crypto.X509]) -> list[X509Fields]:
    return read_chain(crypto.dump_certificate(crypto.FILETYPE_ASN1, each) for each in chain)


def _may_go_on(has_namesakes: bool, _: SSL.Connection, one: crypto.X509, code: int, depth: int, is_valid: int) -> bool:
    """Refuse what is certainly wrong in the handshake, because only then the client gets an alert with the reason."""
    if code == WRONG_PURPOSE:
        is_valid = _read([one])[0].allows(CLIENT_AUTH)
    if is_valid or (has_namesakes and code in (_WRONG_SIGNATURE, _SELF_SIGNED)):
        _clear_errors()
        return True
    raise verify_error(_TEXTS.get(code, f"verify error {code} of OpenSSL"))


class _LenientSide:
    """Has the methods of `ssl.SSLObject` that a TlsConnection uses, and raises its errors."""

    def __init__(self, context: LenientContext, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO) -> None:
        self.context, self._incoming, self._outgoing = context, incoming, outgoing
        self.inner = SSL.Connection(context.inner)
        self.inner.set_accept_state()

    def do_handshake(self) -> None:
        self._call(self.inner.do_handshake)

    def read(self, size: int) -> bytes:
        return cast(bytes, self._call(self.inner.recv, size))

    def write(self, data: bytes) -> int:
        self._call(self.inner.sendall, data)
        return len(data)

    def unwrap(self) -> None:
        self._call(self.inner.shutdown)

    def getpeercert(self) -> dict[str, Any]:
        if (found := self.inner.get_peer_certificate()) is None:
            return {}
        # Not by `cryptography`, which cannot parse some certificates that `ssl` and upstream accept.
        fields = _read([found])[0]
        names = []
        for kind, value in fields.names:
            if kind == DNS:
                names.append(("DNS", value.decode(errors="replace")))
            elif kind == ADDRESS:
                # As in `ssl`. If it were left out, the address of a peer might not be checked at all.
                text = str(ipaddress.ip_address(value)) if len(value) in (4, 16) else "<invalid>"
                names.append(("IP Address", text))
        return {"subject": [[("commonName", fields.common_name)]], "subjectAltName": names}

    def _call(self, method: Callable[..., object], *arguments: object) -> object:
        _clear_errors()
        if self._incoming.pending:
            self.inner.bio_write(self._incoming.read())
        try:
            return method(*arguments)
        except SSL.ZeroReturnError:
            raise ssl.SSLZeroReturnError from None
        except SSL.WantReadError:
            raise (ssl.SSLEOFError(ssl.SSL_ERROR_EOF, "EOF") if self._incoming.eof else ssl.SSLWantReadError) from None
        except SSL.Error as error:
            failure, queue = ssl.SSLError(*error.args), error.args[0]
            vars(failure)["reason"] = queue[-1][-1] if queue and isinstance(queue, list) else None
            raise failure from None
        finally:
            with suppress(SSL.WantReadError):
                while True:
                    self._outgoing.write(self.inner.bio_read(_BYTES_AT_ONCE))
