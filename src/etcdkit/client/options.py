"""The settings of a client: what its caller gave, and the context or the variables that etcdctl reads."""

# Most clients have no context, discovery or TLS. Discovery loads asyncio.
__lazy_modules__ = [
    "etcdkit.client.contexts",
    "etcdkit.client.discovery",
    "etcdkit.client.tls",
    "etcdkit.transport.srv",
]

import os
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final, NoReturn

from etcdkit.base.go.duration import parse_nanoseconds
from etcdkit.client.connection_settings import ConnectionSettings, NoEndpointWithTls, split_login
from etcdkit.client.contexts import check_no_rivals, names_servers, read_context
from etcdkit.client.discovery import find_urls
from etcdkit.client.errors import NotSent
from etcdkit.client.log import logger
from etcdkit.client.rpc.dialing import DIAL_SECONDS
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.rpc.method import USE_DEFAULT, RpcTimeout
from etcdkit.client.rpc.rotation import Setbacks
from etcdkit.client.space import Space, Text, to_bytes
from etcdkit.client.tls import context_from_files
from etcdkit.client.variables import CONTEXT_VARIABLE, INHERITED_VARIABLE, has_default_endpoint, read_variables
from etcdkit.transport.grpc.keepalive import Keepalive
from etcdkit.transport.srv import LookupFailed

if TYPE_CHECKING:  # not lazy: `dataclass` evaluates the annotations, which would load it
    import ssl

ENDPOINT_DEFAULT: Final = "127.0.0.1:2379"
TIMEOUT_SECONDS_DEFAULT: Final = 5.0
# A member that is silent for this long is pinged; without a response the client goes on at another one.
PING_SECONDS: Final = 10.0
PING_ANSWER_SECONDS: Final = 5.0
# A call that may be repeated goes to a second member after this time, however long its timeout is.
PATIENCE_SECONDS: Final = 1.5
# What an `ssl_context` replaces.
TLS_FLAGS: Final = ("cacert", "cert", "key", "insecure-skip-tls-verify", "insecure-transport")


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
    is_timeout_given: bool = True  # by an argument or a context
    server_name: str = ""  # that the certificates must have; empty for the host of each endpoint
    follows_environment: bool = False
    # One for all threads, watches and event loops. Otherwise each new one would begin at a member that hangs.
    setbacks: Setbacks = field(default_factory=dict, init=False, repr=False, compare=False)

    def __reduce__(self) -> NoReturn:
        """Pickle comes here first for a client, and for everything that has one."""
        raise TypeError(
            "a Client or AsyncClient has open connections, so it cannot be pickled or sent to another process. "
            "Pass its endpoints and settings instead, and make a new client there"
        )

    def connect[RpcClients](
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
    timeout: RpcTimeout,
    key_password: Text | None = None,
    ssl_context: ssl.SSLContext | None = None,
    discovery_srv: str = "",
    discovery_srv_name: str = "",
    insecure_discovery: bool | USE_DEFAULT = USE_DEFAULT,
    context: str | None = None,
    environment: Mapping[str, str] = os.environ,
) -> Options:
    """Return the settings. The context fills what was not given; without one and without endpoints, the variables."""
    _check_ssl_context(ssl_context, has_files=bool(ca or cert or key or key_password))
    given = {"endpoints": endpoints is not None, "discovery-srv": discovery_srv, "user": user, "password": password}
    settings = _read_settings(context, {**given, "cacert": ca, "cert": cert}, environment)
    _check_servers(context, endpoints, discovery_srv, discovery_srv_name, environment, "password" in settings)
    endpoints = settings.get("endpoints", endpoints)
    user, password = user or settings.get("user", ""), password or settings.get("password", "")
    name, secret = split_login(to_bytes(user), to_bytes(password))
    timeout, is_timeout_given = _choose_timeout(timeout, settings)
    if ssl_context is not None:
        settings = {flag: text for flag, text in settings.items() if flag not in TLS_FLAGS}
    settings |= _name_arguments(ca, cert, key, discovery_srv, discovery_srv_name, insecure_discovery)
    chosen = ConnectionSettings(settings, [flag for flag, value in given.items() if value])
    ca, cert, key, is_insecure = chosen.ca, chosen.cert, chosen.key, not chosen.verifies
    has_tls = chosen.has_tls or is_insecure or ssl_context is not None
    refusal = _explain_refusal(settings.get("insecure-discovery"), has_tls=has_tls, has_password=bool(secret))
    endpoints = _choose_endpoints(chosen, endpoints, timeout, refusal)
    if ssl_context is None and (has_tls or chosen.server_name):
        ssl_context = make_ssl_context(ca, cert, key, is_insecure=is_insecure, key_password=key_password)
    if key and not cert and not all(Endpoint(each).uses_tls(ssl_context is not None) for each in endpoints):
        raise ValueError("key is given without cert, so the connection would have no TLS: add cert, or remove key")
    return Options(
        endpoints=endpoints,
        user=name,
        password=secret or b"",
        ssl_context=ssl_context,
        ca=ca,
        cert=cert,
        key=key,
        key_password=key_password,
        is_insecure=is_insecure,
        space=Space(namespace),
        timeout=timeout,
        is_timeout_given=is_timeout_given,
        server_name=chosen.server_name,
        follows_environment=_follows_environment({**given, "context": context}, endpoints, environment),
    )


def _check_servers(
    context: str | None,
    endpoints: str | Sequence[str] | None,
    domain: str,
    name: str,
    environment: Mapping[str, str],
    has_password: bool,
) -> None:
    """Raise ValueError if a context that may come from the environment would give its credentials to other servers.

    An etcdctl ignores a context that a parent etcdctl has passed on. Here the caller may have named it on purpose, and
    would lose its TLS settings.
    """
    is_inherited = context == environment.get(INHERITED_VARIABLE)
    if not context or not (is_inherited or (has_password and context == environment.get(CONTEXT_VARIABLE))):
        return
    dns = {flag: text for flag, text in (("discovery-srv", domain), ("discovery-srv-name", name)) if text}
    if not names_servers(context, () if endpoints is None else _list_endpoints(endpoints), dns, environment):
        origin = "inherited from etcdctl" if is_inherited else f"set in {CONTEXT_VARIABLE}"
        text = f"context {context!r} is {origin}, and does not name these servers"
        raise ValueError(f"{text}: leave context= out, or list them in the context")


def _name_arguments(
    ca: str, cert: str, key: str, domain: str, service_name: str, insecure_discovery: bool | USE_DEFAULT
) -> dict[str, str]:
    """Return those that were given, named as flags."""
    texts = {"cacert": ca, "cert": cert, "key": key, "discovery-srv": domain, "discovery-srv-name": service_name}
    if insecure_discovery is not USE_DEFAULT:
        texts["insecure-discovery"] = "true" if insecure_discovery else "false"
    return {flag: text for flag, text in texts.items() if text}


def _choose_endpoints(
    chosen: ConnectionSettings, named: str | Sequence[str] | None, timeout: float | None, refusal: str
) -> tuple[str, ...]:
    """`refusal`: why discovered endpoints without TLS are ignored, if they are."""
    if chosen.service_name and not chosen.domain:
        raise ValueError("discovery_srv_name needs discovery_srv")
    try:
        found = chosen.discover(partial(_look_up, timeout=timeout, refusal=refusal), has_endpoints=bool(named))
    except NoEndpointWithTls as error:
        raise NotSent(f"{error}, and {refusal}") from None
    return _list_endpoints(found or named)


def _choose_timeout(timeout: RpcTimeout, settings: Mapping[str, str]) -> tuple[float | None, bool]:
    """Return the timeout, and whether the user has given it."""
    if timeout is not USE_DEFAULT:
        return timeout, True
    if "command-timeout" in settings:
        return parse_nanoseconds(settings["command-timeout"]) / 1e9, True
    return TIMEOUT_SECONDS_DEFAULT, False


def _read_settings(
    context: str | None, arguments: Mapping[str, object], environment: Mapping[str, str]
) -> dict[str, str]:
    """Return the context's settings, or the variables'. They and the caller's `arguments` are named as flags."""
    given = [flag for flag, value in arguments.items() if value]
    if context is not None:
        return _read_context(context, given, environment)
    if "endpoints" in given or "discovery-srv" in given:
        return {}
    return read_variables(environment)


def _follows_environment(
    given: Mapping[str, object], endpoints: tuple[str, ...], environment: Mapping[str, str]
) -> bool:
    """Return whether the variables or the default chose the cluster, also if the caller has passed their values on."""
    if given["context"] and not given["endpoints"]:
        return given["context"] == environment.get(CONTEXT_VARIABLE)
    if given["endpoints"]:
        return has_default_endpoint(endpoints) or endpoints == _list_endpoints(environment.get("ETCDCTL_ENDPOINTS", ""))
    return given["discovery-srv"] in ("", environment.get("ETCDCTL_DISCOVERY_SRV"))


def _read_context(name: str, given: list[str], environment: Mapping[str, str]) -> dict[str, str]:
    if not isinstance(name, str):
        raise TypeError(f"context must be a name, not {type(name).__name__}; an ssl.SSLContext goes into ssl_context")
    # The caller may only pass the variable on. Then nothing tells which of the two its user means.
    if name == environment.get(CONTEXT_VARIABLE) and "endpoints" not in given:
        check_no_rivals(environment)
    settings = read_context(name, given, environment, partial(warnings.warn, stacklevel=6))
    if "auth-jwt-token" in settings:
        raise ValueError(f"context {name!r} has auth-jwt-token, which only etcdctl supports: pass user and password")
    return settings


def _list_endpoints(endpoints: str | Sequence[str] | None) -> tuple[str, ...]:
    if endpoints is None:
        return (ENDPOINT_DEFAULT,)
    if isinstance(endpoints, str):
        endpoints = [endpoint.strip() for endpoint in endpoints.split(",")]
    return tuple(Endpoint(endpoint).text for endpoint in endpoints if endpoint)


def _check_ssl_context(ssl_context: object, *, has_files: bool) -> None:
    if ssl_context is not None and not hasattr(ssl_context, "wrap_socket"):
        raise TypeError(f"ssl_context must be an ssl.SSLContext, not {type(ssl_context).__name__}")
    if ssl_context is not None and has_files:
        raise ValueError("ssl_context cannot be combined with ca, cert, key or key_password: load them into it")


def _explain_refusal(insecure_discovery: str | None, *, has_tls: bool, has_password: bool) -> str:
    """Return why discovered endpoints without TLS are ignored; empty if they are used."""
    if has_tls and has_password:
        return "the password would be sent unencrypted"
    if insecure_discovery is None:
        return "the client has TLS settings; insecure_discovery=True accepts the others" if has_tls else ""
    return "" if insecure_discovery == "true" else "insecure_discovery is False"


def _look_up(domain: str, service_name: str, *, timeout: float | None, refusal: str) -> list[str]:
    """Return the endpoints that DNS lists; with a `refusal` only those with TLS. Raise NotSent."""
    try:
        return find_urls(domain, service_name, is_insecure=not refusal, warn=logger().warning, timeout=timeout)
    except ModuleNotFoundError as error:
        raise ImportError("discovery_srv needs the library dnspython: pip install dnspython") from error
    except LookupFailed as error:
        raise NotSent(str(error)) from None


def make_ssl_context(
    ca: str, cert: str, key: str, *, is_insecure: bool, key_password: Text | None = None
) -> ssl.SSLContext:
    """Return the TLS settings for files in PEM format. Raise OSError if one cannot be read."""
    return context_from_files(ca, cert, key, key_password, verify=not is_insecure)
