"""Why a handshake failed, in Go's words."""

import ssl

from etcdkit.transport.dial.chains import verify_error
from etcdkit.transport.dial.reasons import handshake_reason, logged_reason


def ssl_error(reason: str) -> ssl.SSLError:
    error = ssl.SSLError(1, reason)
    error.reason = reason
    return error


def test_common_reasons() -> None:
    assert logged_reason(ssl_error("PEER_DID_NOT_RETURN_A_CERTIFICATE")) == ("tls: client didn't provide a certificate")
    assert logged_reason(ssl_error("TLSV1_ALERT_UNKNOWN_CA")) == "remote error: tls: unknown certificate authority"
    assert logged_reason(ssl_error("SSLV3_ALERT_BAD_CERTIFICATE")) == "remote error: tls: bad certificate"
    assert logged_reason(ssl_error("SOMETHING_ELSE")) == "tls: something else"
    assert logged_reason(EOFError("EOF")) == "EOF"
    assert logged_reason(TimeoutError()) == "TimeoutError"


def test_the_texts_of_clients() -> None:
    assert handshake_reason(ssl_error("SSLV3_ALERT_BAD_CERTIFICATE")) == "remote error: tls: bad certificate"
    assert handshake_reason(verify_error("self-signed certificate")) == "x509: certificate signed by unknown authority"


def test_certificates() -> None:
    error = ssl.SSLCertVerificationError(1, "bad")
    error.verify_code, error.verify_message = 10, "certificate has expired"
    error.reason = "CERTIFICATE_VERIFY_FAILED"

    assert logged_reason(error) == (
        "tls: failed to verify certificate: x509: certificate has expired or is not yet valid"
    )
