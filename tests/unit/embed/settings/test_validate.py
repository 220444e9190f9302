"""Checks of a Config that etcd 3.5.1 does not have yet, or makes at the start."""

import dataclasses

import pytest

from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import ConfigError, StartError
from etcdkit.embed.settings.validate import check_config, check_start


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"enable_lease_checkpoint_persist": True}, "requires experimental-enable-lease-checkpoint"),
        ({"compact_hash_check_time_seconds": 0.0}, "must be >0 \\(set to 0s\\)"),
        ({"tls_min_version": "TLS1.0"}, 'unexpected TLS version "TLS1.0"'),
        ({"tls_min_version": "TLS1.3", "tls_max_version": "TLS1.2"}, "is greater than max version"),
        ({"tls_min_version": "TLS1.3", "cipher_suites": ("x",)}, "only TLS1.3 is enabled"),
        ({"discovery_endpoints": ("a:1",), "discovery_token": "t"}, "multiple discovery or bootstrap flags are set"),
        ({"discovery_endpoints": ("a:1",), "initial_cluster": ""}, "both --discovery-token and --discovery-endpoints"),
        ({"discovery_token": "t"}, "both --discovery-token and --discovery-endpoints must be set"),
        ({"discovery_token": "t", "discovery_proxy": "p"}, "both v2 discovery settings"),
        (
            {"discovery_token": "t", "discovery_endpoints": ("a:1", " "), "initial_cluster": ""},
            "--discovery-endpoints must not contain empty endpoints",
        ),
    ],
)
def test_checks_that_3_5_1_does_not_have_yet(changes: dict[str, object], text: str) -> None:
    with pytest.raises(ConfigError, match=text):
        check_config(dataclasses.replace(Config(), **changes))  # type: ignore[arg-type]


def test_clients_by_grpc_and_by_http_have_addresses_of_their_own() -> None:
    url = "http://127.0.0.1:2379"
    with pytest.raises(StartError, match=f"on the same url {url}"):
        check_start(Config(listen_client_urls=(url,), listen_client_http_urls=(url,)))


def test_an_error_about_a_jwt_key_names_the_file(tmp_path):
    path = tmp_path / "key"
    config = Config(auth_token=f"jwt,sign-method=RS256,priv-key={path}")
    with pytest.raises(StartError, match=rf"invalid auth options \(open {path}: no such file or directory\)"):
        check_start(config)
    path.write_text("junk")
    with pytest.raises(StartError, match=rf"PKCS8 key \({path}\)"):
        check_start(config)
