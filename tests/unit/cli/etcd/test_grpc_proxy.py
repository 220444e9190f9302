"""Flags of the gRPC proxy that contradict each other, and what they become."""

import pytest

from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcd.grpc_proxy import read_settings
from etcdkit.cli.etcd.proxy_table import GRPC_PROXY_FLAGS
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.grpc.run import GrpcProxySettings


def read(line: str) -> GrpcProxySettings:
    return read_settings(FlagSet(GRPC_PROXY_FLAGS).parse(line.split()))


def test_defaults() -> None:
    settings = read("")

    assert (settings.listen_address, settings.endpoints) == ("127.0.0.1:23790", ["127.0.0.1:2379"])
    assert settings.member_limits.request_bytes_max == 1_572_864
    assert settings.self_signed is None


def test_members_are_pinged_unless_that_is_turned_off() -> None:
    pings = read("").member_limits.keepalive

    assert pings is not None and (pings.seconds, pings.timeout_seconds) == (10, 20)
    assert read("--dial-keepalive-time=0").member_limits.keepalive is None


def test_auto_tls_is_for_the_host_that_is_listened_on() -> None:
    own = read("--auto-tls --listen-addr=[::1]:1 --data-dir=d").self_signed

    assert own is not None
    assert (own.host, str(own.folder)) == ("::1", "d/fixtures/proxy")


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("--resolver-prefix=x", "invalid resolver-ttl 0"),
        ("--resolver-ttl=5", 'invalid resolver-prefix ""'),
        ("--resolver-prefix=x --resolver-ttl=5 --advertise-client-url=", 'invalid advertise-client-url ""'),
        ("--auto-tls --self-signed-cert-validity=0", "selfSignedCertValidity is invalid,it should be greater than 0"),
        (
            "--tls-min-version=x",
            'tls-min-version is invalid: unexpected TLS version "x" (must be one of: TLS1.2, TLS1.3)',
        ),
        (
            "--tls-max-version=x",
            'tls-max-version is invalid: unexpected TLS version "x" (must be one of: TLS1.2, TLS1.3)',
        ),
        (
            "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2",
            "min version (TLS1.3) is greater than max version (TLS1.2)",
        ),
        (
            "--tls-min-version=TLS1.3 --listen-cipher-suites=x",
            "cipher suites cannot be configured when only TLS1.3 is enabled",
        ),
        (
            "--cert-file=c --key-file=k --client-crl-file=crl",
            "--client-crl-file needs --trusted-ca-file; without it, the port asks for no certificate; "
            "name the CA, or remove --client-crl-file",
        ),
        ("--listen-cipher-suites=x", 'unexpected TLS cipher suite "x"'),
        ("--experimental-leasing-prefix=x", "--experimental-leasing-prefix is not supported yet"),
    ],
)
def test_refused(line: str, text: str) -> None:
    with pytest.raises(StartError) as caught:
        read(line)

    assert str(caught.value) == text
