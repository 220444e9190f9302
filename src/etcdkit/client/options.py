"""The settings of a client: what its caller gave, or the variables that etcdctl reads."""

from __future__ import annotations

import os
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Final, TypeVar

from etcdkit.base.go_text import TRUE_TEXTS
from etcdkit.client.errors import NotSent
from etcdkit.client.log import logger
from etcdkit.client.rpc.dialing import DIAL_SECONDS
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.rpc.rotation import Setbacks
from etcdkit.client.space import Space, Text, to_bytes
from etcdkit.transport.grpc.keepalive import Keepalive

if TYPE_CHECKING:
    import ssl

RpcClients = TypeVar("RpcClients")

ENDPOINT_DEFAULT: Final = "127.0.0.1:2379"
TIMEOUT_SECONDS_DEFAULT: Final = 5.0
# A member that is silent for so long is pinged; without an answer the client goes on at another one.
PING_SECONDS: Final = 10.0
PING_ANSWER_SECONDS: Final = 5.0
# A call that may be repeated goes to a second member after so long, however long its timeout is.
PATIENCE_SECONDS: Final = 1.5


class Default(Enum):
    """Stands for an argument that was left out, where None has a meaning."""

    AUTO = "auto"


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """See `Client`."""

    endpoints: tuple[str, ...]
    user: bytes
    password: bytes = field(repr=False)
    ssl_context: ssl.SSLContext | None
    # What `ssl_context` was made of.
    ca: str
    cert: str
    key: str
    key_password: Text | None = field(repr=False)
    is_insecure: bool
    space: Space
    timeout: float | None
    server_name: str = ""  # that the certificates must have; empty for the host of each endpoint
    # One for all threads, watches and event loops. Otherwise each new one would begin at a member that hangs.
    setbacks: Setbacks = field(default_factory=dict, init=False, repr=False, compare=False)

    def connect(
        self, make: Callable[..., RpcClients], endpoints: tuple[str, ...] = (), login: object = None
    ) -> RpcClients:
        """Return an RpcClient or an AsyncRpcClient for these endpoints, or for all."""
        return make(
            endpoints or self.endpoints,
            dial_timeout=DIAL_SECONDS,
            command_timeout=self.timeout,
            ssl_context=self.ssl_context,
            server_name=self.server_name,
            keepalive=Keepalive(PING_SECONDS, PING_ANSWER_SECONDS),
            user=self.user,
            password=self.password,
            login=None if endpoints else login,  # those endpoints may belong to another cluster
            patience_seconds=PATIENCE_SECONDS,
            setbacks=None if endpoints else self.setbacks,
        )


def make_options(
    endpoints: str | Sequence[str] | None,
    *,
    user: Text,
    password: Text,
    ca: str,
    cert: str,
    key: str,
    namespace: Text,
    timeout: float | None,
    key_password: Text | None = None,
    ssl_context: ssl.SSLContext | None = None,
    discovery_srv: str = "",
    discovery_srv_name: str = "",
    insecure_discovery: bool | Default = Default.AUTO,
    environment: Mapping[str, str] = os.environ,
) -> Options:
    """Return the settings. Without endpoints, etcdctl's variables fill what was not given."""
    _check_context(ssl_context, has_files=bool(ca or cert or key or key_password))
    if discovery_srv:
        expects_tls = insecure_discovery is Default.AUTO and bool(ca or cert or ssl_context)
        refusal = "" if insecure_discovery else "insecure_discovery is False"
        if expects_tls and _credentials(user, password)[1]:
            refusal = "the password would be sent unencrypted; insecure_discovery=True allows that"
        endpoints = _discover(discovery_srv, discovery_srv_name, endpoints, timeout, refusal, warns=expects_tls)
    elif discovery_srv_name:
        raise ValueError("discovery_srv_name needs discovery_srv")
    server_name = "" if insecure_discovery else discovery_srv
    is_insecure = False
    if endpoints is None:

        def variable(name: str) -> str:
            return environment.get(f"ETCDCTL_{name}", "")

        endpoints = variable("ENDPOINTS") or ENDPOINT_DEFAULT
        user = user or variable("USER")
        password = password or variable("PASSWORD")
        if ssl_context is None:
            ca, cert, key = ca or variable("CACERT"), cert or variable("CERT"), key or variable("KEY")
            is_insecure = variable("INSECURE_SKIP_TLS_VERIFY") in TRUE_TEXTS
    if isinstance(endpoints, str):
        endpoints = [endpoint.strip() for endpoint in endpoints.split(",")]
    name, secret = _credentials(user, password)
    context = ssl_context
    if context is None and (ca or cert or is_insecure or server_name):
        context = make_ssl_context(ca, cert, key, is_insecure=is_insecure, key_password=key_password)
    if key and not cert and not all(Endpoint(each).uses_tls(context is not None) for each in endpoints if each):
        risk = ", so the password is sent unencrypted" if name and secret else ""
        warnings.warn(f"key is given without cert: it is ignored, and the connection has no TLS{risk}", stacklevel=3)
    return Options(
        endpoints=tuple(endpoint for endpoint in endpoints if endpoint),
        user=name,
        password=secret,
        ssl_context=context,
        ca=ca,
        cert=cert,
        key=key,
        key_password=key_password,
        is_insecure=is_insecure,
        space=Space(namespace),
        timeout=timeout,
        server_name=server_name,
    )


def _check_context(ssl_context: object, *, has_files: bool) -> None:
    if ssl_context is not None and not hasattr(ssl_context, "wrap_socket"):
        raise TypeError(f"ssl_context must be an ssl.SSLContext, not {type(ssl_context).__name__}")
    if ssl_context is not None and has_files:
        raise ValueError("ssl_context cannot be combined with ca, cert, key or key_password: load them into it")


def _credentials(user: Text, password: Text) -> tuple[bytes, bytes]:
    """Return name and password; as in etcdctl, `user` may be `name:password`."""
    name, secret = to_bytes(user or b""), to_bytes(password or b"")
    if not secret:
        name, _, secret = name.partition(b":")
    return name, secret


def _discover(
    domain: str,
    service_name: str,
    fallback: str | Sequence[str] | None,
    timeout: float | None,
    refusal: str,
    *,
    warns: bool,
) -> str | Sequence[str]:
    """Return the endpoints that DNS lists; as in etcdctl, `fallback` if all of them are ignored. Raise NotSent.

    `refusal`: why endpoints without TLS are ignored, if they are. `warns`: the caller does not expect such endpoints.
    """
    from etcdkit.client.discovery import find_urls  # it loads asyncio
    from etcdkit.transport.srv import LookupFailed

    try:
        found = find_urls(domain, service_name, is_insecure=not refusal, warn=logger().warning, timeout=timeout)
    except ModuleNotFoundError as error:
        raise ImportError("discovery_srv needs the library dnspython: pip install dnspython") from error
    except LookupFailed as error:
        raise NotSent(str(error)) from None
    if not (endpoints := found or fallback):
        raise NotSent(f"the SRV records of {domain} list no endpoint with TLS, and {refusal}")
    if warns and (plain := [url for url in found if url.startswith("http://")]):
        advice = "pass insecure_discovery=False to ignore them, or True to accept them"
        warnings.warn(f"DNS lists endpoints that are used without TLS ({', '.join(plain)}): {advice}", stacklevel=4)
    return endpoints


def make_ssl_context(
    ca: str, cert: str, key: str, *, is_insecure: bool, key_password: Text | None = None
) -> ssl.SSLContext:
    """Return the TLS settings for files in PEM format. Raise OSError if one cannot be read."""
    from etcdkit.client.tls import context_from_files

    return context_from_files(ca, cert, key, key_password, verify=not is_insecure)
