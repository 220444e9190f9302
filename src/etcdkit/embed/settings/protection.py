"""Refuses settings that are meant to keep strangers out, but would not.

The first start with them is the one that fails, and not a restart months later. So only the settings decide, with one
exception: a member without peers may have an unprotected peer port. It closes that port, and lets no peer be added.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from etcdkit.base.go.text import quote_text
from etcdkit.base.go.urls import is_local, parse_url
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import ConfigError, StartError
from etcdkit.embed.settings.flag_table import BY_NAME, FILE_ONLY, ServerFlag
from etcdkit.embed.settings.flags import ParsedServerFlags, parse_value

ROOT_PASSWORD_FLAG: Final = "initial-root-password-file"
_FLAGS: Final = BY_NAME | FILE_ONLY
# By the prefix of a side's flags: those that limit who may connect. The strictest is first.
_LIMITING_FLAGS: Final = {
    "": (
        "client-cert-auth", "trusted-ca-file", "client-crl-file", "client-cert-allowed-cn",
        "client-cert-allowed-hostname",
    ),
    "peer-": (
        "peer-client-cert-auth", "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-cn",
        "peer-cert-allowed-hostname",
    ),
}  # fmt: skip
PROTECTING_FLAGS: Final = (ROOT_PASSWORD_FLAG, *_LIMITING_FLAGS[""], *_LIMITING_FLAGS["peer-"])


def check_protection(config: Config) -> None:
    """Raise StartError if a port of a member would be more open than its settings say."""
    check_client_certificates(config)
    _check_plain_client_ports(config)
    # Hardening guides ask for --peer-client-cert-auth, also beside the default URL. There, `MemberTls` only warns.
    if any(parse_url(url).is_secure or not is_local(url) for url in config.listen_peer_urls):
        _check_certificates(config, "peer-", config.listen_peer_urls)


def check_client_certificates(config: Config) -> None:
    """The same for the client ports alone: a v2 proxy has no others."""
    _check_certificates(config, "", (*config.listen_client_urls, *config.listen_client_http_urls))


def _check_certificates(config: Config, side: str, urls: Sequence[str]) -> None:
    if not (flag := _find_set(config, *_LIMITING_FLAGS[side])):
        return
    has_tls = any(parse_url(url).is_secure for url in urls)
    has_pair = _find_set(config, f"{side}cert-file", f"{side}key-file")
    if has_tls and _find_set(config, f"{side}auto-tls") and not has_pair:
        raise StartError(
            f"--{flag} has no effect with --{side}auto-tls, which checks no certificates; "
            f"set --{side}cert-file and --{side}key-file, or remove --{flag}"
        )
    has_authority = _find_set(config, f"{side}trusted-ca-file")
    if flag != f"{side}client-cert-auth":
        if has_tls and not has_authority:
            raise StartError(
                f"--{flag} needs --{side}trusted-ca-file; without it, the port asks for no certificate; "
                f"name the CA, or remove --{flag}"
            )
        return
    for url in urls:
        # Installers add such a URL for tools on the same machine.
        if not parse_url(url).is_secure and not (has_tls and is_local(url)):
            raise StartError(f"--{flag} has no effect on {url}, which has no TLS; use https, or remove --{flag}")
    if not has_authority:
        raise StartError(
            f"--{flag} needs --{side}trusted-ca-file; without it, a certificate from any CA of the system is accepted"
        )


def _check_plain_client_ports(config: Config) -> None:
    """Refuse a CA, a CRL or allowed names if no port checks them, and other machines can connect.

    These settings stay allowed where they have a use, or where the network cannot reach the port:

      * beside an https URL, while clients move to it, or for the metrics;
      * on loopback, where a template may set them for each installation;
      * for peers and in a v2 proxy, which verify others with them. A move to peer TLS without an outage needs that.
    """
    urls = (*config.listen_client_urls, *config.listen_client_http_urls)
    flag = _find_set(config, *_LIMITING_FLAGS[""])
    if not flag or any(parse_url(url).is_secure for url in (*urls, *config.listen_metrics_urls)):
        return
    for url in urls:
        if not is_local(url):
            raise StartError(f"--{flag} has no effect on {url}, which has no TLS; use https, or remove --{flag}")


def _find_set(config: Config, *flags: str) -> str | None:
    """Return the first of these flags that is set."""
    return next((flag for flag in flags if getattr(config, _FLAGS[flag].config_field)), None)


def list_unprotected_peer_urls(config: Config) -> list[str]:
    """Whoever reaches the peer port can act as a member, which no password or client certificate prevents."""
    if config.trust_peer_network or not (config.client_cert_auth or config.initial_root_password_file):
        return []
    has_authority = bool(config.peer_trusted_ca_file)
    urls = config.listen_peer_urls
    return [url for url in urls if not is_local(url) and not (parse_url(url).is_secure and has_authority)]


def find_obstacle_to_peers(config: Config) -> str:
    """Return why a member with these settings must have no peers; nothing if it may."""
    urls = list_unprotected_peer_urls(config)
    if not urls:
        return ""
    flag = "client-cert-auth" if config.client_cert_auth else ROOT_PASSWORD_FLAG
    return (
        f"--{flag} does not protect the peer port {urls[0]}, where anyone can read and change all data; "
        "require certificates there (https, --peer-client-cert-auth and --peer-trusted-ca-file), "
        "or, if only members can reach it, set --trust-peer-network"
    )


def add_trust(parsed: ParsedServerFlags, environment: Mapping[str, str], of_file: ParsedServerFlags) -> None:
    """Let this one flag and its variable count beside a file, which an operator may generate. Raise ConfigError."""
    flag = BY_NAME["trust-peer-network"]
    text = environment.get(flag.variable) or flag.default
    try:
        of_file.values.setdefault(flag.name, parsed.values.get(flag.name, parse_value(flag, text)))
    except ValueError as error:
        raise ConfigError(f"invalid value {quote_text(text)} for {flag.variable}: {error}") from None


def refuse_ignored_protection(
    parsed: ParsedServerFlags, environment: Mapping[str, str], of_file: ParsedServerFlags
) -> None:
    """Raise ConfigError. Flags and variables beside a file are ignored, as in etcd; these would leave a port open."""
    for name in PROTECTING_FLAGS:
        if _is_given(name, parsed, environment) and not of_file.values.get(name):
            raise ConfigError(
                f"--{name} and its variable have no effect beside a configuration file; add the key {name}"
            )


def _is_given(name: str, parsed: ParsedServerFlags, environment: Mapping[str, str]) -> bool:
    flag = _FLAGS[name]
    if name in parsed.values or not (text := environment.get(flag.variable)):
        return bool(parsed.values.get(name))
    return is_turned_on(flag, text)


def is_turned_on(flag: ServerFlag, text: str) -> bool:
    """Return whether a variable with this text is meant to set the flag."""
    try:
        return bool(parse_value(flag, text))
    except ValueError:
        return True  # such as `yes`


def refuse_empty_root_password(settings: ParsedServerFlags, environment: Mapping[str, str]) -> None:
    """Raise ConfigError. A template gives an empty value if its variable is not set."""
    name = ROOT_PASSWORD_FLAG
    if settings.values.get(name, environment.get(BY_NAME[name].variable)) == "":
        raise ConfigError(f"{name} is empty, so a new cluster would have no authentication; name a file, or remove it")
