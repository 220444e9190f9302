"""The keys of a configuration file, in lower case. A key in a map is written as a path: `socket-options.reuse-port`.

Each flag's name is a key. Go's etcd has other keys for some flags, in maps, and no key for a few.
"""

import difflib
import re
from collections.abc import Iterable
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
MAPS: Final[frozendict[str, dict[str, str]]] = frozendict(
    {
        "client-transport-security": _CLIENT | {name: name for name in _CLIENT.values()},
        "peer-transport-security": _PEER | {name: name for name in _PEER.values()},
        "socket-options": {"reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address"},
        "discovery-config": {"token": "discovery-token"},
        "discovery-config.client": {key: f"discovery-{key}" for key in _DISCOVERY_CLIENT},
        "discovery-config.client.secure": {key: f"discovery-{key}" for key in _DISCOVERY_SECURE},
        "discovery-config.client.auth": {"username": "discovery-user", "password": "discovery-password"},
        # Go's decoder also fills fields that have no JSON name. Only that gives upstream's file a revocation list.
        "clienttlsinfo": {"crlfile": "client-crl-file"},
        "peertlsinfo": {"crlfile": "peer-crl-file"},
    }
)

KEYS: Final[frozendict[str, ServerFlag]] = frozendict(
    {
        **{flag.name: flag for flag in setting_flags()},
        **{flag.key: flag for flag in setting_flags() if flag.key not in ("", NO_KEY)},
        **{f"{path}.{key}": (BY_NAME | FILE_ONLY)[name] for path, keys in MAPS.items() for key, name in keys.items()},
        # As 3.6, both names of a flag are refused together. That must not apply to names that Go's etcd does not read.
        f"peer-{_SKIP_SAN}": BY_NAME[_PEER[_SKIP_SAN]],
        "experimental-snapshot-catchup-entries": BY_NAME["snapshot-catchup-entries"],
    }
)

# Beginnings of the other keys that Go's etcd reads. They stop the start.
UNSUPPORTED: Final = (
    "discovery-config.client.max-request-bytes", "discovery-config.client.max-recv-bytes",
    "discovery-config.client.secure.server-name", "discovery-config.client.auth.token",
    "grpc-additional-server-options",
    "clienttlsinfo.", "peertlsinfo.", "listenpeerurls", "listenclienturls", "listenclienthttpurls", "listenmetricsurls",
    "advertisepeerurls", "advertiseclienturls", "hostwhitelist", "serverfeaturegate", "flagsexplicitlyset",
)  # fmt: skip

_OTHER_ACCESS_FLAGS: Final = (
    "enable-dashboard", "enable-v2", "enable-grpc-gateway", "audit-log", "initial-root-password-file"
)  # fmt: skip
_SIMILAR_LIKENESS_MIN: Final = 0.8
_SHORTENED_LIKENESS_MIN: Final = 0.6  # `ca-file` for `trusted-ca-file`
_WORD_LIKENESS_MIN: Final = 0.75  # one wrong letter in four, but not `crt` for `crl`


def is_about_access(flag: ServerFlag) -> bool:
    """Return whether the cluster could be more open than intended without this setting."""
    if flag.name == "self-signed-cert-validity":
        return False
    return flag.section in (SECURITY, AUTH) or flag.name in _OTHER_ACCESS_FLAGS


def find_similar_keys(key: str) -> list[str]:
    """Return the keys that look most like this one. They may have another meaning, so they are no advice."""
    return _find_closest(key, KEYS, _SIMILAR_LIKENESS_MIN)


def find_meant_keys(key: str) -> list[str]:
    """Return the keys of which this one is another spelling, in any map."""
    spellings = [known for known, flag in KEYS.items() if _is_spelling_of(key, known, flag.name)]
    return _find_closest(key, spellings, _SHORTENED_LIKENESS_MIN)


def find_nearest(key: str) -> str:
    """Return the known key or map that an unknown one probably means, or an empty string."""
    maps = [name for name in MAPS if _is_spelling_of(key, name)]
    return next(iter(find_meant_keys(key) or _find_closest(key, maps, _SHORTENED_LIKENESS_MIN)), "")


def _find_closest(key: str, candidates: Iterable[str], likeness_min: float) -> list[str]:
    """Return the candidates with the same name, or else nearly the same. The key's own map is preferred."""
    place, name = _split(key)
    names = {known: _split(known)[1] for known in candidates if not _is_other_version(name, known)}
    own = {known: names[known] for known in names if known.rpartition(".")[0] == place}
    for likeness in (1, likeness_min):
        for keys in (own, names):
            if close := difflib.get_close_matches(name, keys.values(), 1, likeness):
                return [known for known in keys if keys[known] in close]
    return []


def _is_other_version(name: str, known: str) -> bool:
    """`enable-v3` is no typo of `enable-v2`."""
    return len(set(re.findall(r"v\d", f"{name} {known}"))) > 1


def _is_spelling_of(key: str, known: str, flag_name: str = "") -> bool:
    """Return whether words of the known key are only left out or mistyped. Another word has another meaning.

    difflib alone would advise `enable-dashboard` for `disable-dashboard`, and `peer-crl-file` for `peer-ca-file`.
    """
    extra, missing = _split(key)[1], ""
    for word in known.rpartition(".")[2].split("-"):
        if word in extra:
            extra = extra.replace(word, "", 1)
        else:
            missing += word
    if not missing:
        return len(extra) <= 1 or extra in ("experimental", *flag_name.split("-"))
    if not extra or sorted(extra) == sorted(missing):
        return True
    return difflib.SequenceMatcher(None, extra, missing).ratio() >= _WORD_LIKENESS_MIN


def _split(key: str) -> tuple[str, str]:
    """Return a key's map, and its name without what differs in `--a-b`, `a_b`, `aB` and `ETCD_A_B`."""
    place, _, name = key.rpartition(".")
    return place, re.sub(r"[^a-z0-9]", "", name).removeprefix("etcd")
