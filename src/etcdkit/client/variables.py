"""etcdctl's variables, as a client without endpoints reads them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

_FLAGS: Final = (
    "endpoints",
    "user",
    "password",
    "cacert",
    "cert",
    "key",
    "insecure-skip-tls-verify",
    "insecure-transport",
)
# etcdctl finds a cluster by these, and the client does not. The values are what the client needs instead.
_NOT_READ: Final = {
    "ETCDCTL_DISCOVERY_SRV": "pass discovery_srv=, or set ETCDCTL_ENDPOINTS",
    "ETCDCTL_ENDPOINT": "set ETCDCTL_ENDPOINTS",
    "ETCDCTL_PEERS": "set ETCDCTL_ENDPOINTS",
}


def read_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the settings, named as flags. Raise ValueError if they would lead to another cluster than was meant."""
    if environment.get("ETCDCTL_CONTEXT"):
        # It is not followed: a program that sets ETCDCTL_ENDPOINTS for itself does not mean its user's context.
        raise ValueError("ETCDCTL_CONTEXT is set, but the client does not read it: pass context=, or unset it")
    for name, advice in _NOT_READ.items():
        if environment.get(name) and not environment.get("ETCDCTL_ENDPOINTS"):
            raise ValueError(f"{name} is set, but the client does not read it: {advice}")
    return {flag: text for flag in _FLAGS if (text := environment.get("ETCDCTL_" + flag.upper().replace("-", "_")))}
