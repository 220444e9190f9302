"""The keys of a configuration file, in lower case. A key in a map is written as a path: `socket-options.reuse-port`.

Each flag's name is a key. Go's etcd has other keys for some flags, in maps, and no key for a few.
"""

from __future__ import annotations

import difflib
import re
from typing import Final

from etcdkit.embed.settings.flag_table import AUTH, BY_NAME, FILE_ONLY, NO_KEY, SECURITY, ServerFlag, setting_flags

_BOTH_SIDES: Final = (
    "cert-file", "key-file", "client-cert-file", "client-key-file", "client-cert-auth", "trusted-ca-file", "auto-tls"
)  # fmt: skip
_SKIP_SAN: Final = "skip-client-san-verification"
_CLIENT: Final = {
    **{key: key for key in _BOTH_SIDES},
    "allowed-cn": "client-cert-allowed-cn",
    "allowed-hostname": "client-cert-allowed-hostname",
    "crl-file": "client-crl-file",
    _SKIP_SAN: f"client-{_SKIP_SAN}",
}
_PEER: Final = {
    **{key: f"peer-{key}" for key in (*_BOTH_SIDES, "crl-file")},
    "allowed-cn": "peer-cert-allowed-cn",
    "allowed-hostname": "peer-cert-allowed-hostname",
    _SKIP_SAN: f"experimental-peer-{_SKIP_SAN}",
}
_DISCOVERY_CLIENT: Final = ("endpoints", "request-timeout", "dial-timeout", "keepalive-time", "keepalive-timeout")
_DISCOVERY_SECURE: Final = ("cert", "key", "cacert", "insecure-transport", "insecure-skip-tls-verify")

# The flag of each key, by map. In the maps for TLS, the flag's own name works, too.
MAPS: Final[dict[str, dict[str, str]]] = {
    "client-transport-security": _CLIENT | {name: name for name in _CLIENT.values()},
    "peer-transport-security": _PEER | {name: name for name in _PEER.values()},
    "socket-options": {"reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address"},
    "discovery-config": {"token": "discovery-token"},
    "discovery-config.client": {key: f"discovery-{key}" for key in _DISCOVERY_CLIENT},
    "discovery-config.client.secure": {key: f"discovery-{key}" for key in _DISCOVERY_SECURE},
    "discovery-config.client.auth": {"username": "discovery-user", "password": "discovery-password"},
    # Go's decoder also fills fields that have no JSON name. With Go's etcd, only that gives a file a revocation list.
    "clienttlsinfo": {"crlfile": "client-crl-file"},
    "peertlsinfo": {"crlfile": "peer-crl-file"},
}

KEYS: Final[dict[str, ServerFlag]] = {
    **{flag.name: flag for flag in setting_flags()},
    **{flag.key: flag for flag in setting_flags() if flag.key not in ("", NO_KEY)},
    **{f"{path}.{key}": (BY_NAME | FILE_ONLY)[name] for path, keys in MAPS.items() for key, name in keys.items()},
    # As 3.6, both names of a flag are refused together. That must not apply to names that Go's etcd does not read.
    f"peer-{_SKIP_SAN}": BY_NAME[_PEER[_SKIP_SAN]],
    "experimental-snapshot-catchup-entries": BY_NAME["snapshot-catchup-entries"],
}

# Beginnings of the other keys that Go's etcd reads. They stop the start.
UNSUPPORTED: Final = (
    "discovery-config.client.max-request-bytes", "discovery-config.client.max-recv-bytes",
    "discovery-config.client.secure.server-name", "discovery-config.client.auth.token",
    "grpc-additional-server-options",
    "clienttlsinfo.", "peertlsinfo.", "listenpeerurls", "listenclienturls", "listenclienthttpurls", "listenmetricsurls",
    "advertisepeerurls", "advertiseclienturls", "hostwhitelist", "serverfeaturegate", "flagsexplicitlyset",
)  # fmt: skip

_OTHER_ACCESS_FLAGS: Final = ("enable-dashboard", "enable-v2", "enable-grpc-gateway", "audit-log")
_TYPO_LIKENESS_MIN: Final = 0.8


def is_about_access(flag: ServerFlag) -> bool:
    """Return whether the cluster could be more open than intended without this setting."""
    if flag.name == "self-signed-cert-validity":
        return False
    return flag.section in (SECURITY, AUTH) or flag.name in _OTHER_ACCESS_FLAGS


def find_meant_keys(key: str) -> list[str]:
    """Return the keys with the same name in any spelling or map, or else nearly the same. Its own map is preferred."""
    place, name = _split(key)
    names = {known: _split(known)[1] for known in KEYS}
    own = {known: names[known] for known in KEYS if known.rpartition(".")[0] == place}
    for likeness in (1, _TYPO_LIKENESS_MIN):
        for keys in (own, names):
            if close := difflib.get_close_matches(name, keys.values(), 1, likeness):
                return [known for known in keys if keys[known] in close]
    return []


def find_nearest(key: str) -> str:
    """Return the known key that is most like an unknown one; empty if none is similar."""
    return next(iter(find_meant_keys(key) or difflib.get_close_matches(key, [*KEYS, *MAPS], 1)), "")


def _split(key: str) -> tuple[str, str]:
    """Return a key's map, and its name without what differs in `--a-b`, `a_b`, `aB` and `ETCD_A_B`."""
    place, _, name = key.rpartition(".")
    return place, re.sub(r"[^a-z0-9]", "", name).removeprefix("etcd")
