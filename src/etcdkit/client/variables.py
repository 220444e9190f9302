"""etcdctl's variables, as a client without endpoints reads them."""

from collections.abc import Iterable, Mapping
from typing import Final

from etcdkit.client.rpc.endpoint import Endpoint

VARIABLE_PREFIX: Final = "ETCDCTL_"
CONTEXT_VARIABLE: Final = "ETCDCTL_CONTEXT"
API_2_SERVER_VARIABLES: Final = ("ETCDCTL_ENDPOINT", "ETCDCTL_PEERS")
# Has the same name as CONTEXT_VARIABLE if a parent etcdctl has set that one.
INHERITED_VARIABLE: Final = "ETCDKIT_INHERITED_CONTEXT"
_DEFAULT_ADDRESSES: Final = ("127.0.0.1:2379", "localhost:2379")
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


def variable_of(flag_name: str) -> str:
    return VARIABLE_PREFIX + flag_name.upper().replace("-", "_")


def read_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the settings, named as flags. Raise ValueError if they would lead to another cluster than was meant."""
    if environment.get(CONTEXT_VARIABLE):
        # It is not followed: a program that sets ETCDCTL_ENDPOINTS for itself does not mean its user's context.
        raise ValueError("ETCDCTL_CONTEXT is set, but the client does not read it: pass context=, or unset it")
    if not environment.get("ETCDCTL_ENDPOINTS"):
        if environment.get("ETCDCTL_DISCOVERY_SRV"):
            advice = "pass discovery_srv=, or set ETCDCTL_ENDPOINTS"
            raise ValueError(f"ETCDCTL_DISCOVERY_SRV is set, but the client does not read it: {advice}")
        check_default_is_meant(environment)
    return {flag: text for flag in _FLAGS if (text := environment.get(variable_of(flag)))}


def check_default_is_meant(environment: Mapping[str, str]) -> None:
    """Raise ValueError if a variable that only API 2 reads names other servers than the default endpoint."""
    for name in API_2_SERVER_VARIABLES:
        text = environment.get(name)
        if text and not has_default_endpoint(text.split(",")):
            raise ValueError(f"{name} is set, but only API 2 reads it: set ETCDCTL_ENDPOINTS, or unset it")


def has_default_endpoint(endpoints: Iterable[str]) -> bool:
    """Return whether one of them is the default server, with any scheme."""
    return any(Endpoint(text.strip()).address in _DEFAULT_ADDRESSES for text in endpoints)
