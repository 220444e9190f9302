"""The session of one run of etcdctl: flags, settings, client, printer, standard output and standard error.

Settings come from the command line, else from ETCDCTL_* variables, else from the defaults. They are read when the
client is created, after the command has checked its own arguments. If a variable and its flag are both set, the program
ends, because one of them would silently be ignored. Unknown variables cause a warning.

With a context (see `client.contexts`), its table takes the place of the connection's variables. Only --context
overrides them. Beside ETCDCTL_CONTEXT they are an error: nothing tells which of the two the user meant.

A child program inherits --context as that variable. Its user has not exported it, so a child whose flags name other
servers does not use it: they would get the context's password.
"""

__lazy_modules__ = [
    "etcdkit.base.display.passwords",
    "etcdkit.cli.common.discovery",
    "etcdkit.cli.common.outage",
    "etcdkit.cli.common.password",
    "etcdkit.cli.common.printer.base",
    "etcdkit.cli.common.tls",
    "etcdkit.cli.common.zap",
    "etcdkit.client.contexts",
    "etcdkit.client.rpc.aio",
    "etcdkit.client.rpc.client",
    "etcdkit.client.rpc.errors",
    "etcdkit.transport.grpc.keepalive",
    "etcdkit.transport.srv",
    "ssl",
]

import os
import ssl
from collections.abc import Mapping, Sequence
from typing import Final

from etcdkit.base.display.passwords import HIDDEN, hide_password, hide_url_password
from etcdkit.base.errors import EtcdError
from etcdkit.base.go.duration import format_nanoseconds
from etcdkit.base.go.text import GoError, join_escapes, to_bytes, to_text
from etcdkit.cli.common.behave_as import BEHAVE_AS_VARIABLE, read_behavior
from etcdkit.cli.common.discovery import find_endpoints
from etcdkit.cli.common.exits import BAD_ARGS, BAD_CONNECTION, ERROR, Exit
from etcdkit.cli.common.flags import INT, ParsedFlags
from etcdkit.cli.common.outage import OutageNotice
from etcdkit.cli.common.password import ask
from etcdkit.cli.common.printer.base import Printer
from etcdkit.cli.common.session import CommandSession
from etcdkit.cli.common.tls import client_context
from etcdkit.cli.common.zap import log_line
from etcdkit.cli.etcdctl.table import GLOBAL_FLAGS
from etcdkit.client.connection_settings import ConnectionSettings, NoEndpointWithTls, split_login
from etcdkit.client.contexts import (
    CONNECTION_VARIABLES,
    SECRET_KEYS,
    check_no_rivals,
    names_servers,
    read_context,
    rival_variables,
)
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.rpc.errors import rpc_text
from etcdkit.client.variables import (
    CONTEXT_VARIABLE,
    INHERITED_VARIABLE,
    VARIABLE_PREFIX,
    check_default_is_meant,
    variable_of,
)
from etcdkit.transport.grpc.keepalive import make_keepalive
from etcdkit.transport.srv import LookupFailed

# gRPC's time limit for one attempt to connect.
DIAL_SECONDS_UNLIMITED: Final = 20.0
# As in etcd's client: larger requests are refused without being sent.
REQUEST_BYTES_DEFAULT: Final = 2 * 1024 * 1024
RESPONSE_BYTES_MAX: Final = 2**31 - 1
# --debug shows these only if they are set, so that its lines stay the same for scripts.
RARE_FLAGS: Final = ("auth-jwt-token", "max-recv-bytes")
# What `ConnectionSettings` reads. The destination of a mirror has only the first ones.
SIDE_FLAGS: Final = ("cacert", "cert", "key", "insecure-transport")
SOURCE_FLAGS: Final = ("insecure-skip-tls-verify", "insecure-discovery", "discovery-srv", "discovery-srv-name")


class Session(CommandSession):
    """The session of one command. Invariant: `settle` is called before any value is read that a variable may set."""

    program = "etcdctl"

    def __init__(self, flags: ParsedFlags, environment: Mapping[str, str], activity: str = "etcdctl") -> None:
        super().__init__(flags, read_behavior(environment))
        self.environment = environment
        self.activity = activity  # the command's name, for notices of an outage
        self.is_endless = False  # It waits for its cluster without a time limit. Set before a client is made.
        # Variables with the same prefix that the command reads itself.
        self.own_variables: tuple[str, ...] = ()
        self.context = environment.get(CONTEXT_VARIABLE) or None
        if flags.is_given("context"):  # Unlike an empty variable, an empty flag is an unknown name.
            self.context = flags.string("context")
        self.from_context: Mapping[str, str] = {}  # the flags that the context has set
        self._settled = False
        self._discovered: list[str] | None = None  # None: DNS was not asked yet.
        self._client: RpcClient | None = None
        self._printer: Printer | None = None
        self._ssl_contexts: dict[str, ssl.SSLContext | None] = {}  # by the beginning of the names of their flags

    @property
    def hex(self) -> bool:
        return self.flags.boolean("hex")

    @property
    def command_seconds(self) -> float:
        return max(self.flags.seconds("command-timeout"), 0.0)

    @property
    def dial_seconds(self) -> float:
        """The dial timeout; 0 means that only gRPC's own limit applies."""
        return max(self.flags.seconds("dial-timeout"), 0.0) or DIAL_SECONDS_UNLIMITED

    @property
    def endpoints(self) -> list[str]:
        """The endpoints that DNS lists with --discovery-srv, else those of --endpoints."""
        if self._discovered is None:
            self._discovered = self._discover()
        if not (self._discovered or self.flags.is_given("endpoints")):
            try:
                check_default_is_meant(self.environment)
            except ValueError as error:
                raise Exit(BAD_ARGS, str(error)) from None
        return self._discovered or self.flag_endpoints

    @property
    def flag_endpoints(self) -> list[str]:
        """Those of --endpoints. A login in a URL is not used, and no output may show it."""
        return [Endpoint(text).text for text in self.flags.strings("endpoints")]

    def settle(self) -> None:
        """Store the values of the variables and of the context in the flags."""
        if self._settled:
            return
        if self._inherits_other_context():
            self.context = None
        ignored: tuple[str, ...] = ()
        if self.context is not None:
            ignored = CONNECTION_VARIABLES
            if not self.flags.is_given("context"):
                try:
                    check_no_rivals(self.environment)
                except ValueError as error:
                    raise Exit(BAD_ARGS, str(error)) from None
        given = {variable_of(flag.name) for flag in GLOBAL_FLAGS if self.flags.is_given(flag.name)}
        used = set()
        for flag in GLOBAL_FLAGS:
            name = variable_of(flag.name)
            text = self.environment.get(name, "")
            if text and name not in given and name not in ignored:
                used.add(name)
                try:
                    self.flags.set(flag.name, text)
                except GoError:
                    # As in etcdctl: if a variable is invalid, the default stays.
                    continue
        self._check_variables(given, {*used, *ignored})
        if self.context is not None:
            self._apply_context(self.context)
        if self.flags.boolean("debug"):
            self._print_settings()
        self._settled = True  # Not after an error: a retry must not go on with the default endpoint.

    def renewed(self) -> Session:
        """Return a session that asks DNS again, as a new command would."""
        self.settle()
        session = Session(self.flags, self.environment, self.activity)
        session._settled = True
        session.from_context = self.from_context
        session._ssl_contexts = self._ssl_contexts  # They reload their files, and keep the last good ones.
        return session

    def warn(self, text: str) -> None:
        self.print_error(f"Warning: {text}\n")

    def pass_context_on(self, program: Sequence[str]) -> None:
        """Let a child program inherit --context as a variable. Refuse if it could reach another cluster than we do."""
        exported = self.environment.get(CONTEXT_VARIABLE)
        context = self.flags.string("context") if self.flags.is_given("context") else exported
        if not (program and context):
            return
        self.settle()
        if self._replaces_servers(context):
            text = f"the command would inherit context {context!r}, and could reach another cluster than the flags name"
            raise Exit(BAD_ARGS, f"{text}: put these servers into a context")
        if rivals := ", ".join(rival_variables(self.environment)):
            text = f"the command would inherit {rivals}, and could reach another cluster than --context"
            raise Exit(BAD_ARGS, f"{text}: unset {rivals}")
        if context != exported:
            variables = {CONTEXT_VARIABLE: context, INHERITED_VARIABLE: context}
            os.environ.update(variables)
            self.environment = {**self.environment, **variables}

    def ask_secrets(self) -> None:
        """Ask now for the password and the key's passphrase, if they are needed. Both are remembered."""
        self._credentials()
        self.ssl_context()

    def client(self) -> RpcClient:
        """Return the client for all endpoints; exits with BAD_CONNECTION if it cannot be created."""
        if self._client is None:
            self.settle()
            self.printer()
            self._client = self.new_client(self.endpoints)
        return self._client

    def new_client(
        self, endpoints: list[str], *, named: str | None = None, iso_time: bool = True, side: str = ""
    ) -> RpcClient:
        """Return a client for some endpoints; its failures are logged as those of `named` (default: the first one).

        `side` is what the names of its flags begin with: "dest-" for the destination of a mirror.
        """
        user, password = self._credentials(side)
        client = self._make_client(RpcClient, endpoints, user, password, named=named, iso_time=iso_time, side=side)
        if user:
            try:
                client.authenticate(self.dial_seconds)
            except (EtcdError, ValueError) as error:
                client.close()
                raise Exit(BAD_CONNECTION, self._explain_login(error, side)) from error
        return client

    def member_client(self, endpoint: str, *, named: str | None = None) -> RpcClient:
        """Return a client for one of several members. If that one takes no login, only its calls fail."""
        cluster = self.client()
        client = self._make_client(type(cluster), [endpoint], *self._credentials(), named=named)
        if self.flags.boolean("cluster") or self.endpoints == [endpoint]:  # Given ones may be of several clusters.
            client._borrow_token(cluster)
        return client

    def quiet_client(self, response_bytes_max: int) -> RpcClient:
        """Return a client that logs no failures, for a command that expects some. --max-recv-bytes wins if given."""
        client = self._make_client(
            RpcClient, self.endpoints, *self._credentials(), is_quiet=True, response_bytes_max=response_bytes_max
        )
        self.report_outages(client, self.activity)
        return client

    def make_async_client(self, endpoints: list[str] | None = None, *, is_quiet: bool = False) -> AsyncRpcClient:
        """Return a client for many calls at once; it authenticates at its first call. A quiet one logs no failures."""
        return self._make_client(AsyncRpcClient, endpoints or self.endpoints, *self._credentials(), is_quiet=is_quiet)

    async def new_async_client(self) -> AsyncRpcClient:
        """Return a client for commands that wait for several things at once. Its calls have no time limit."""
        self.is_endless = True
        user, password = self._credentials()
        client = self._make_client(AsyncRpcClient, self.endpoints, user, password, has_time_limit=False)
        try:
            if user:
                await client.authenticate(self.dial_seconds)
        except EtcdError as error:
            await client.close()
            raise Exit(BAD_CONNECTION, self._explain_login(error)) from None
        return client

    def report_outages(self, client: RpcClient | AsyncRpcClient, activity: str) -> None:
        """Let the client say on standard error why it waits. All but quiet clients do so from the start."""
        limit_seconds = None if self.is_endless else self.command_seconds
        OutageNotice(activity, self.dial_seconds, limit_seconds=limit_seconds).follow(client)

    def ssl_context(self, side: str = "") -> ssl.SSLContext | None:
        """Return the TLS settings of the flags whose names begin with `side`, or None without TLS."""
        if side not in self._ssl_contexts:
            self._ssl_contexts[side] = self._make_ssl_context(side)
        return self._ssl_contexts[side]

    def _make_ssl_context(self, side: str = "") -> ssl.SSLContext | None:
        for name in () if side else ("cert", "key", "cacert"):
            if self.flags.is_given(name) and not self.flags.string(name):
                raise Exit(BAD_ARGS, f"empty string is passed to --{name} option")
        chosen = self._read_connection(side)
        if not (chosen.has_tls or chosen.key or chosen.server_name):
            # Upstream ignores --insecure-skip-tls-verify without https, and then sends the password in clear.
            user = self.flags.string("user")
            if chosen.verifies or not (user or any(text.startswith("https:") for text in self.endpoints)):
                return None
        return client_context(cert=chosen.cert, key=chosen.key, authority=chosen.ca, verify=chosen.verifies)

    def printer(self) -> Printer:
        if self._printer is None:
            self.settle()
            self._printer = super().printer()
        return self._printer

    # ---- helpers

    def _explain_login(self, error: Exception, side: str = "") -> str:
        """Return the text for a failed login. Users of upstream do not expect TLS from --insecure-skip-tls-verify."""
        reason = error.reason if isinstance(error, EtcdError) else ""
        if not side and reason.startswith("tls:") and self.flags.boolean("insecure-skip-tls-verify"):
            cause = "With a password, --insecure-skip-tls-verify turns TLS on: remove it if the server has no TLS"
            return f"{error} ({reason}). {cause}"
        return str(error)

    def _inherits_other_context(self) -> bool:
        """Return whether the context is only that of a parent etcdctl, and the flags name other servers."""
        if self.context is None or self.flags.is_given("context"):
            return False
        return self.context == self.environment.get(INHERITED_VARIABLE) and self._replaces_servers(self.context)

    def _replaces_servers(self, context: str) -> bool:
        """Return whether flags name servers that the context does not name."""
        flags = ("endpoints", "discovery-srv", "discovery-srv-name")
        given = [flag for flag in flags if self.flags.is_given(flag) and flag not in self.from_context]
        endpoints = self.flag_endpoints if "endpoints" in given else []
        dns = {flag: self.flags.string(flag) for flag in given if flag != "endpoints"}
        try:
            return bool(given) and not names_servers(join_escapes(context), endpoints, dns, self.environment)
        except ValueError as error:
            raise Exit(BAD_ARGS, str(error)) from None

    def _apply_context(self, name: str) -> None:
        given = [flag.name for flag in GLOBAL_FLAGS if self.flags.is_given(flag.name)]
        try:
            settings = read_context(join_escapes(name), given, self.environment, self.warn)
            # The variable may have been exported long ago, and the flags may mean another cluster.
            if settings.keys() & SECRET_KEYS and not self.flags.is_given("context") and self._replaces_servers(name):
                text = f"{CONTEXT_VARIABLE} names {name!r}, whose password or token would go to servers that it lacks"
                raise ValueError(f"{text}: pass --context={name} if they are of its cluster, or unset the variable")
            self.from_context = settings
            for key, text in settings.items():
                self.flags.set(key, text)
        except ValueError as error:
            raise Exit(BAD_ARGS, str(error)) from None
        if not (self.flags.is_given("endpoints") or self.flags.string("discovery-srv")):
            # The default endpoint could be another cluster, and would get the password.
            raise Exit(BAD_ARGS, f"an empty --discovery-srv leaves context {name!r} without servers: pass --endpoints")

    def _make_client[AnyClient: (RpcClient, AsyncRpcClient)](
        self,
        kind: type[AnyClient],
        endpoints: list[str],
        user: bytes,
        password: bytes,
        *,
        named: str | None = None,
        iso_time: bool = True,
        has_time_limit: bool = True,
        side: str = "",
        is_quiet: bool = False,
        response_bytes_max: int = 0,
    ) -> AnyClient:
        first = endpoints[0] if endpoints else ""
        response_bytes_max = max(self.flags.integer("max-recv-bytes"), 0) or response_bytes_max
        try:
            client = kind(
                endpoints,
                # As upstream, a command uses any connection that is ready within its own timeout.
                dial_timeout=max(self.dial_seconds, self.command_seconds),
                command_timeout=self.command_seconds if has_time_limit else None,
                ssl_context=self.ssl_context(side),
                server_name=self._read_connection(side).server_name,
                keepalive=make_keepalive(self.flags.seconds("keepalive-time"), self.flags.seconds("keepalive-timeout")),
                user=user,
                password=password,
                request_bytes_max=self.flags.integer("max-request-bytes") or REQUEST_BYTES_DEFAULT,
                response_bytes_max=min(response_bytes_max, RESPONSE_BYTES_MAX),
                token=self._token(side),
                report=None if is_quiet else _Reporter(self, named or first, iso_time=iso_time),
            )
        except (EtcdError, ValueError) as error:
            raise Exit(BAD_CONNECTION, str(error)) from None
        if not is_quiet:
            self.report_outages(client, self.activity)
        return client

    def _read_connection(self, side: str = "") -> ConnectionSettings:
        names = SIDE_FLAGS if side else SIDE_FLAGS + SOURCE_FLAGS
        servers = ("endpoints", "discovery-srv")
        own = [name for name in servers if self.flags.is_given(name) and name not in self.from_context]
        return ConnectionSettings({name: str(self.flags.value(side + name)) for name in names}, own)

    def _discover(self) -> list[str]:
        try:
            return self._read_connection().discover(self._look_up, has_endpoints=self.flags.is_given("endpoints"))
        except NoEndpointWithTls as error:
            raise Exit(ERROR, str(error)) from None

    def _look_up(self, domain: str, service_name: str) -> list[str]:
        try:
            return find_endpoints(domain, service_name, is_insecure=self.flags.boolean("insecure-discovery"))
        except LookupFailed as error:
            raise Exit(ERROR, str(error)) from None

    def _check_variables(self, given: set[str], used: set[str]) -> None:
        for name in [name for name in self.environment if name.startswith(VARIABLE_PREFIX)]:
            if name in used or name in self.own_variables or name in (BEHAVE_AS_VARIABLE, CONTEXT_VARIABLE):
                continue
            if name in given:
                self.print_error(
                    log_line(
                        "fatal",
                        "conflicting environment variable is shadowed by corresponding command-line flag "
                        "(either unset environment variable or disable flag))",
                        caller="flags/flag.go:85",
                        fields={"environment-variable": name},
                    )
                )
                raise Exit(ERROR)
            self.print_error(
                log_line(
                    "warn",
                    "unrecognized environment variable",
                    caller="flags/flag.go:93",
                    fields={"environment-variable": name},  # upstream adds the value, which may be a secret
                )
            )

    def _print_settings(self) -> None:
        lines = []
        for flag in GLOBAL_FLAGS:
            if flag.name in RARE_FLAGS and not self.flags.is_given(flag.name):
                continue
            value = self.flags.value(flag.name)
            if flag.name == "auth-jwt-token" and value:
                shown = HIDDEN
            elif isinstance(value, bool):
                shown = "true" if value else "false"
            elif flag.kind == INT:
                shown = str(value)
            elif isinstance(value, int):
                shown = format_nanoseconds(value)
            elif isinstance(value, str):
                shown = hide_password(variable_of(flag.name), value)
            else:
                shown = f"[{','.join(map(hide_url_password, value))}]"
            lines.append(f"{variable_of(flag.name)}={shown}\n")
        self.print_error("".join(lines))

    def _token(self, side: str) -> bytes:
        """Return --auth-jwt-token. It is not sent to the destination of a mirror, which is another cluster."""
        token = "" if side else self.flags.string("auth-jwt-token")
        if not (token.isascii() and token.isprintable()) or " " in token:
            raise Exit(BAD_ARGS, "--auth-jwt-token has white space or a character that no token has")
        return token.encode()

    def _credentials(self, side: str = "") -> tuple[bytes, bytes]:
        user, password = self.flags.string(side + "user"), self.flags.string(side + "password")
        if not user or self._token(side):  # As in etcdctl, a token wins.
            return b"", b""
        name, secret = split_login(to_bytes(user), to_bytes(password))
        if secret is None:
            secret = ask("Destination Password: " if side else "Password: ")
            self.flags.set(side + "password", to_text(secret))  # for further clients
        # If one of the two is missing, etcd's client does not authenticate at all.
        return (name, secret) if name and secret else (b"", b"")


class _Reporter:
    """Writes a log line for each failed attempt, like the logger of etcd's client."""

    def __init__(self, session: Session, endpoint: str, *, iso_time: bool) -> None:
        self._session = session
        self._endpoint = endpoint
        self._iso_time = iso_time

    def __call__(self, attempts: int, error: EtcdError) -> None:
        self._session.print_error(
            log_line(
                "warn",
                "retrying of unary invoker failed",
                logger="etcd-client" if self._iso_time else "client",
                caller="v3/retry_interceptor.go:62",
                fields={
                    "target": f"etcd-endpoints://{id(self):#x}/{Endpoint(self._endpoint).shown}",
                    "attempt": attempts,
                    "error": rpc_text(error),
                },
                iso_time=self._iso_time,
            )
        )
