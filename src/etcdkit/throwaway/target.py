"""Address and user of an etcd for tests; makes clients for it."""

# It loads asyncio.
__lazy_modules__ = ["etcdkit.client.aio.client"]

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from etcdkit.client.aio.client import AsyncClient
from etcdkit.client.options import TIMEOUT_SECONDS_DEFAULT, make_ssl_context
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.sync.client import Client

# For set-up and clean-up, which must not fail on a busy machine.
REQUEST_SECONDS: Final = 30.0
# A read still goes to the next member soon: the test may have paused the first one.
_TIMEOUTS: Final = {"dial_timeout": REQUEST_SECONDS, "command_timeout": REQUEST_SECONDS, "patience_seconds": 1.5}


@dataclass(frozen=True, slots=True)
class Target:
    """One or more members, and what a client needs to use them."""

    endpoints: Sequence[str]
    ca: str = ""  # The file with the authority of the members' certificates; empty without TLS.
    user: str = ""
    password: str = field(default="", repr=False)
    namespace: str = ""  # The prefix that clients put before all keys. `rpc_client` does not.

    @property
    def variables(self) -> dict[str, str]:
        """The environment with which `Client()` and etcdctl reach it. No variable holds a namespace."""
        settings = {
            "ENDPOINTS": ",".join(self.endpoints),
            "CACERT": self.ca,
            "USER": self.user,
            "PASSWORD": self.password,
        }
        return {f"ETCDCTL_{name}": text for name, text in settings.items() if text}

    def client(self, *, timeout: float | None = TIMEOUT_SECONDS_DEFAULT) -> Client:
        """Return a new client."""
        return Client(
            self.endpoints,
            ca=self.ca,
            user=self.user,
            password=self.password,
            namespace=self.namespace,
            timeout=timeout,
        )

    def async_client(self, *, timeout: float | None = TIMEOUT_SECONDS_DEFAULT) -> AsyncClient:
        """Return a new asynchronous client."""
        return AsyncClient(
            self.endpoints,
            ca=self.ca,
            user=self.user,
            password=self.password,
            namespace=self.namespace,
            timeout=timeout,
        )

    def rpc_client(self, **settings: Any) -> RpcClient:
        """Return a client of single requests, for what this package does itself."""
        settings = _TIMEOUTS | settings
        return RpcClient(
            self.endpoints,
            user=self.user.encode(),
            password=self.password.encode(),
            ssl_context=make_ssl_context(self.ca, "", "", is_insecure=False) if self.ca else None,
            **settings,
        )
