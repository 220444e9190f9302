"""The session of one command of API 2: its flags, the settings, and the client created from them.

A setting comes from the command line, else from its ETCDCTL_* variable. Only these variables are read: ENDPOINTS,
ENDPOINT, PEERS, DISCOVERY_SRV, DISCOVERY_SRV_NAME, INSECURE_DISCOVERY, CA_FILE, CERT_FILE, KEY_FILE, USERNAME.

Before a command, the client asks the cluster for its members' URLs (unless `--no-sync` is given).

Upstream: etcdctl/ctlv2/command/util.go.
"""

__lazy_modules__ = [
    "etcdkit.cli.common.discovery",
    "etcdkit.cli.common.password",
    "etcdkit.cli.common.tls",
    "etcdkit.transport.srv",
    "ssl",
]

import ssl
from collections.abc import Callable, Mapping
from time import monotonic
from typing import Final

from etcdkit.base.go.text import UINT64_MAX, to_text
from etcdkit.base.go.urls import UrlError, parse_url
from etcdkit.cli.common.discovery import find_endpoints
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.password import ask
from etcdkit.cli.common.tls import client_context
from etcdkit.cli.etcdctl2.client import ClientError, ClientV2
from etcdkit.cli.etcdctl2.exits import BAD_CONNECTION, SERVER_ERROR, error_line, plain_line
from etcdkit.cli.etcdctl2.members import NO_ENDPOINTS, V2MembersClient
from etcdkit.cli.etcdctl2.output import print_error
from etcdkit.transport.srv import LookupFailed

VARIABLE_PREFIX: Final = "ETCDCTL_"
DEFAULT_ENDPOINTS: Final = "http://127.0.0.1:2379,http://127.0.0.1:4001"
# The time limit for a connection attempt, if --total-timeout is longer.
DIAL_SECONDS_MAX: Final = 30.0


class V2Session:
    """The session of one command."""

    def __init__(self, options: ParsedFlags, flags: ParsedFlags, environment: Mapping[str, str]) -> None:
        """`options` are the program's flags, `flags` those of the command."""
        self.options = options
        self.flags = flags
        self._environment = environment
        self._context: ssl.SSLContext | None = None

    @property
    def words(self) -> list[str]:
        """The command's arguments (invalid UTF-8 as surrogates)."""
        return self.flags.arguments

    def get_words(self, count: int, complaint: str) -> list[str]:
        """Return the arguments. Raise Failure with the text `complaint` unless there are `count`."""
        if len(self.words) != count:
            raise plain_line(complaint)
        return self.words

    def check_no_words(self) -> None:
        """Raise Failure if there are arguments."""
        self.get_words(0, "No arguments accepted")

    @property
    def format(self) -> str:
        return self.options.string("output")

    def index(self, flag: str) -> int:
        """Return an index from a flag as the unsigned number in the request."""
        return self.flags.integer(flag) & UINT64_MAX

    def until(self) -> float:
        """Return the deadline, a time of time.monotonic, for a command that begins now."""
        return monotonic() + self.options.seconds("total-timeout")

    def client(self) -> ClientV2:
        """Return a client that uses the URLs of all members. Raise Failure."""
        client = self.new_client()
        client.trace = self.trace
        is_debug = self.options.boolean("debug")
        if not self.options.boolean("no-sync"):
            if is_debug:
                print_error(f"start to sync cluster using endpoints({','.join(client.endpoints)})")
            self._sync(client)
            if is_debug:
                print_error(f"got endpoints({','.join(client.endpoints)}) after sync")
        self.print_endpoints(client)
        return client

    def new_client(self) -> ClientV2:
        """Return a client that uses only the given endpoints. Raise Failure."""
        try:
            endpoints = [_with_scheme(endpoint) for endpoint in self._find_endpoints()]
            self.check_tls_files()
            return ClientV2(
                endpoints,
                credentials=self._credentials(),
                request_seconds=self.options.seconds("timeout"),
                dial_seconds=self.dial_seconds,
                tls=self.tls,
                has_tls_files=any(self._tls_files()),
            )
        except (UrlError, Exit) as error:
            raise plain_line(error) from None

    @property
    def trace(self) -> Callable[[str], None] | None:
        """The function that prints each request, if --debug is given."""
        return print_error if self.options.boolean("debug") else None

    def print_endpoints(self, client: ClientV2) -> None:
        """Print the client's endpoints, if --debug is given."""
        if self.options.boolean("debug"):
            print_error(f"Cluster-Endpoints: {', '.join(client.endpoints)}")

    def check_tls_files(self) -> None:
        """Raise `etcdctl.exits.Exit` if certificates or keys are given that cannot be used."""
        if any(self._tls_files()):
            self._make_context()

    @property
    def dial_seconds(self) -> float:
        return min(self.options.seconds("total-timeout") or DIAL_SECONDS_MAX, DIAL_SECONDS_MAX)

    def tls(self, host: str) -> tuple[ssl.SSLContext, str]:
        """Return the TLS settings, and the name that the certificate of `host` must have. Raise Failure."""
        try:
            context = self._make_context()
        except Exit as error:
            raise plain_line(error) from None
        domain = "" if self._is_insecure_discovery() else self._setting("discovery-srv")
        return context, domain or host

    # ---- helpers

    def _setting(self, flag: str) -> str:
        return self.options.string(flag) or self._variable(flag)

    def _variable(self, flag: str) -> str:
        return self._environment.get(VARIABLE_PREFIX + flag.upper().replace("-", "_"), "")

    def _sync(self, client: ClientV2) -> None:
        """Make the client use all members. Raise Failure if other commands could not succeed, either."""
        try:
            V2MembersClient(client).sync(self.until())
        except ClientError as error:
            if str(error) == NO_ENDPOINTS:
                given = ",".join(client.endpoints)
                print_error("etcd cluster has no published client endpoints.")
                print_error(f"Try '--no-sync' if you want to access non-published client endpoints({given}).")
                raise error_line(SERVER_ERROR, error) from None
            if error.is_connection:
                raise error_line(BAD_CONNECTION, error) from None

    def _find_endpoints(self) -> list[str]:
        if self._variable("context"):  # Otherwise the command would go to another cluster than the user expects.
            raise plain_line("API 2 has no contexts: unset ETCDCTL_CONTEXT, and pass --endpoints")
        found = self._discover()
        if found:
            return found
        texts = (self._setting(flag) for flag in ("endpoints", "endpoint", "peers"))
        return next((text for text in texts if text), DEFAULT_ENDPOINTS).split(",")

    def _is_insecure_discovery(self) -> bool:
        return self.options.boolean("insecure-discovery") or bool(self._variable("insecure-discovery"))

    def _discover(self) -> list[str]:
        domain = self._setting("discovery-srv")
        if not domain:
            return []
        is_insecure = self._is_insecure_discovery()
        try:
            return find_endpoints(domain, self._variable("discovery-srv-name"), is_insecure=is_insecure)
        except LookupFailed as error:
            raise plain_line(error) from None

    def _tls_files(self) -> tuple[str, str, str]:
        return self._setting("cert-file"), self._setting("key-file"), self._setting("ca-file")

    def _make_context(self) -> ssl.SSLContext:
        if self._context is None:
            cert, key, authority = self._tls_files()
            self._context = client_context(cert=cert, key=key, authority=authority, verify=True)
        return self._context

    def _credentials(self) -> tuple[str, str] | None:
        user = self._setting("username")
        return split_user(user, "Password: ") if user else None


def split_user(text: str, question: str) -> tuple[str, str]:
    """Return user and password of `user:password`; ask for the password if it is missing."""
    user, colon, password = text.partition(":")
    return user, password if colon else ask_password(question)


def ask_password(question: str) -> str:
    """Ask for a password without showing the input."""
    return to_text(ask(question).strip())


def _with_scheme(endpoint: str) -> str:
    """Return a URL; `//host:port` gets the scheme http. Raise UrlError."""
    url = parse_url(endpoint)
    # A login in the URL is not used, and --debug and errors must not show it.
    return endpoint if url.scheme and "@" not in endpoint else f"{url.scheme or 'http'}://{url.host}{url.path}"
