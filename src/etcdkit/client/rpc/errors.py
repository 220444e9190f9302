"""Converts gRPC statuses to the errors of the client; this is the only place that does it.

status with one of etcd's own texts   > the class with that text (`except Compacted: ...`), code unchanged
the caller's deadline or cancellation > "context deadline exceeded", "context canceled"
anything else                         > "rpc error: code = Unavailable desc = ..." as Go clients print it
"""

from collections.abc import Sequence
from typing import Final

from etcdkit.base.errors import CANCELED, CODE_NAMES, DEADLINE_EXCEEDED, INVALID_ARGUMENT, UNAVAILABLE, EtcdError
from etcdkit.client.core.failure import CANCELED_TEXT, CLOSED_REASON, RPC_PREFIX, find_class, timeout_error, with_reason
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.transport.dial.reasons import grpc_dial_text, handshake_reason, is_from_openssl
from etcdkit.transport.grpc.client_call import CONNECTION_LOST_TEXT, RESET_TEXT

# The error of the first call if a client has no endpoints.
NO_ENDPOINTS_TEXT: Final = "etcdclient: no available endpoints"


class InvalidEndpoint(EtcdError, ValueError):
    """No endpoint of the client can be used: each is no address, or would get the password without TLS."""

    code = INVALID_ARGUMENT


def rpc_text(error: EtcdError) -> str:
    """Return code and text of a status in Go's format."""
    return f"{RPC_PREFIX}{CODE_NAMES.get(error.code, f'Code({error.code})')} desc = {error.text}"


def client_error(error: EtcdError) -> EtcdError:
    """Return the client's error for a status. An error that is the client's already stays as it is."""
    if error.text.startswith(RPC_PREFIX) or isinstance(error, InvalidEndpoint):
        return error
    known = find_class(error.text)
    if known is not None:
        return with_reason(known(error.text, error.code), error.reason)
    if error.code == DEADLINE_EXCEEDED:
        return timeout_error(error.reason)
    if error.code == CANCELED:
        return with_reason(EtcdError(CANCELED_TEXT, CANCELED), error.reason)
    return with_reason(EtcdError(rpc_text(error), error.code), error.reason)


def call_reason(error: EtcdError, address: str) -> str:
    """Return in plain words why a call at `address` has failed; nothing if the server has said it."""
    if error.code == DEADLINE_EXCEEDED:
        return f"no answer in time from {address}"
    if error.text.startswith(RESET_TEXT):
        return f"{error.text}, from {address}"
    return f"connection lost: {address}" if error.text == CONNECTION_LOST_TEXT else ""


def dial_error(address: str, network: str, cause: BaseException | None) -> EtcdError:
    """Return the error for a failed connection, with the text of Go's dialer."""
    text, reason = grpc_dial_text(address, network, cause)
    return with_reason(EtcdError(text, UNAVAILABLE), f"{reason}: {address}")


def preface_error(cause: BaseException | None, address: str) -> EtcdError:
    """Return the error for a connection that ended before the server's first bytes; None: the server closed it."""
    reason = "EOF" if cause is None else getattr(cause, "strerror", None) or str(cause)
    if isinstance(cause, TimeoutError):
        reason = "i/o timeout"
    elif is_from_openssl(cause):  # for example, a certificate is missing
        reason = handshake_reason(cause)
    error = EtcdError(f'connection error: desc = "error reading server preface: {reason}"', UNAVAILABLE)
    return with_reason(error, f"{'no etcd answers' if reason == 'EOF' else reason}: {address}")


def closed_error() -> EtcdError:
    """Return the error of a call whose client was closed before this attempt."""
    error = with_reason(EtcdError(CANCELED_TEXT, CANCELED), CLOSED_REASON)
    error.is_unsent = True
    return error


def wait_error(last_dial: EtcdError | None, endpoints: Sequence[Endpoint] = ()) -> EtcdError:
    """Return the error of a call whose deadline passed before it found a connection."""
    if last_dial is None:
        addresses = ", ".join(endpoint.shown for endpoint in endpoints)
        reason = f"no answer in time from {addresses}" if addresses else ""
        return timeout_error(reason)
    error = EtcdError(f"latest balancer error: last connection error: {last_dial.text}", DEADLINE_EXCEEDED)
    return with_reason(error, last_dial.reason)
