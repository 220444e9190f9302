"""Converts the flags of `etcd grpc-proxy start` to its settings, with etcd's error texts."""

from pathlib import Path
from typing import Final

from etcdkit.base.go.urls import split_host_port
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.validate import TLS_VERSIONS
from etcdkit.proxy.discovery import SrvSettings
from etcdkit.proxy.grpc.members import MemberLimits
from etcdkit.proxy.grpc.run import GrpcProxySettings
from etcdkit.proxy.grpc.security import SelfSigned
from etcdkit.transport.grpc.keepalive import make_keepalive
from etcdkit.transport.grpc.server import ServerLimits
from etcdkit.transport.tls import TlsSettings
from etcdkit.transport.tls.ciphers import find_unknown_suite

# grpc-go's limit for requests from clients.
MESSAGE_BYTES_MAX: Final = 4 << 20
UNSUPPORTED: Final = ("experimental-leasing-prefix", "experimental-serializable-ordering")


def read_settings(flags: ParsedFlags) -> GrpcProxySettings:
    """Return the settings. Raise StartError."""
    _check_registration(flags)
    _check_tls(flags)
    for name in UNSUPPORTED:
        if flags.value(name):
            raise StartError(f"--{name} is not supported yet")
    return GrpcProxySettings(
        listen_address=flags.string("listen-addr"),
        metrics_address=flags.string("metrics-addr"),
        has_pprof=flags.boolean("enable-pprof"),
        endpoints=flags.strings("endpoints"),
        srv=SrvSettings(
            domain=flags.string("discovery-srv"),
            service_name=flags.string("discovery-srv-name"),
            is_insecure=flags.boolean("insecure-discovery"),
            trusted_ca_file=flags.string("cacert"),
        ),
        sync_seconds=flags.seconds("endpoints-auto-sync-interval"),
        member_tls=TlsSettings(
            cert_file=flags.string("cert"),
            key_file=flags.string("key"),
            trusted_ca_file=flags.string("cacert"),
            is_self_signed=flags.boolean("insecure-skip-tls-verify"),
        ),
        member_limits=MemberLimits(
            request_bytes_max=flags.integer("max-send-bytes"),
            answer_bytes_max=flags.integer("max-recv-bytes"),
            keepalive=make_keepalive(
                flags.seconds("dial-keepalive-time"),
                flags.seconds("dial-keepalive-timeout"),
                without_calls=flags.boolean("permit-without-stream"),
            ),
            keepalive_timeout_seconds=flags.seconds("dial-keepalive-timeout"),
        ),
        client_tls=TlsSettings(
            cert_file=flags.string("cert-file"),
            key_file=flags.string("key-file"),
            trusted_ca_file=flags.string("trusted-ca-file"),
            crl_file=flags.string("client-crl-file"),
            cipher_suites=tuple(flags.strings("listen-cipher-suites")),
            min_version=flags.string("tls-min-version") or TlsSettings().min_version,
            max_version=flags.string("tls-max-version"),
        ),
        self_signed=_self_signed(flags),
        client_limits=_client_limits(flags),
        namespace=flags.string("namespace"),
        advertise_address=flags.string("advertise-client-url"),
        resolver_prefix=flags.string("resolver-prefix"),
        resolver_ttl_seconds=flags.integer("resolver-ttl"),
    )


def _self_signed(flags: ParsedFlags) -> SelfSigned | None:
    if not flags.boolean("auto-tls"):
        return None
    address = flags.string("listen-addr")
    try:
        host, _ = split_host_port(address)
    except ValueError:
        host = address
    folder = Path(flags.string("data-dir")) / "fixtures" / "proxy"
    return SelfSigned(folder=folder, host=host, years=flags.integer("self-signed-cert-validity"))


def _client_limits(flags: ParsedFlags) -> ServerLimits:
    defaults = ServerLimits()
    return ServerLimits(
        message_bytes_max=MESSAGE_BYTES_MAX,
        streams_announced=flags.integer("max-concurrent-streams"),
        ping_interval_seconds_min=flags.seconds("grpc-keepalive-min-time"),
        keepalive_seconds=flags.seconds("grpc-keepalive-interval") or defaults.keepalive_seconds,
        keepalive_timeout_seconds=flags.seconds("grpc-keepalive-timeout") or defaults.keepalive_timeout_seconds,
    )


def _check_registration(flags: ParsedFlags) -> None:
    prefix, ttl = flags.string("resolver-prefix"), flags.integer("resolver-ttl")
    if prefix and ttl < 1:
        raise StartError(f"invalid resolver-ttl {ttl}")
    if not prefix and ttl > 0:
        raise StartError('invalid resolver-prefix ""')
    if prefix and not flags.string("advertise-client-url"):
        raise StartError('invalid advertise-client-url ""')


def _check_tls(flags: ParsedFlags) -> None:
    if flags.boolean("auto-tls") and not flags.integer("self-signed-cert-validity"):
        raise StartError("selfSignedCertValidity is invalid,it should be greater than 0")
    if flags.string("client-crl-file") and not flags.string("trusted-ca-file"):
        raise StartError(
            "--client-crl-file needs --trusted-ca-file; without it, the port asks for no certificate; "
            "name the CA, or remove --client-crl-file"
        )
    lowest, highest = flags.string("tls-min-version"), flags.string("tls-max-version")
    for name, version in (("tls-min-version", lowest), ("tls-max-version", highest)):
        if version not in TLS_VERSIONS:
            raise StartError(f'{name} is invalid: unexpected TLS version "{version}" (must be one of: TLS1.2, TLS1.3)')
    if highest and lowest > highest:
        raise StartError(f"min version ({lowest}) is greater than max version ({highest})")
    suites = flags.strings("listen-cipher-suites")
    if lowest == "TLS1.3" and suites:
        raise StartError("cipher suites cannot be configured when only TLS1.3 is enabled")
    if (unknown := find_unknown_suite(suites)) is not None:
        raise StartError(f'unexpected TLS cipher suite "{unknown}"')
