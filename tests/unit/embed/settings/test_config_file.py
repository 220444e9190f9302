"""Configuration files: formats and types of values. Refusals are compared with the real etcd in tests/compat."""

from pathlib import Path

import pytest

from etcdkit.base.log import close_logger, log_info
from etcdkit.embed.log_setup import build_configured_logger
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.config_file import ConfigFileExit, read_config_file
from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.precedence import config_of_file


def read(tmp_path: Path, text: str) -> Config:
    path = tmp_path / "etcd.conf.yml"
    path.write_text(text)
    return config_of_file(read_config_file(str(path)))


def test_an_empty_file_is_the_default(tmp_path: Path) -> None:
    assert read(tmp_path, "") == Config()
    assert read(tmp_path, "# nothing\n") == Config()


def test_keys_are_the_names_of_the_flags_in_any_case(tmp_path: Path) -> None:
    assert read(tmp_path, "NAME: m1\nsnapshot-count: 7\npre-vote: false\n") == Config(
        name="m1", snapshot_count=7, pre_vote=False
    )


@pytest.mark.parametrize("text", ["3.6", "'3.6'"])
def test_a_version_needs_no_quotes(tmp_path: Path, text: str) -> None:
    assert read(tmp_path, f"behave-as: {text}\n").behavior.version.startswith("3.6.")


def test_json_is_a_part_of_yaml(tmp_path: Path) -> None:
    assert read(tmp_path, '{"name": "m1", "max-wals": 3}') == Config(name="m1", max_wals=3)


def test_durations_are_nanoseconds(tmp_path: Path) -> None:
    config = read(tmp_path, "grpc-keepalive-interval: 1500000000\n")

    assert config.grpc_keepalive_interval_seconds == 1.5


def test_large_numbers_as_template_engines_write_them(tmp_path: Path) -> None:
    assert read(tmp_path, "quota-backend-bytes: 8.589934592e+09\n").quota_backend_bytes == 8 * 1024**3
    with pytest.raises(ConfigError, match=r"cannot unmarshal number 1\.5 into .*quota-backend-bytes of type int64"):
        read(tmp_path, "quota-backend-bytes: 1.5\n")


def test_an_empty_list_of_outputs_is_the_default(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    log = build_configured_logger(read(tmp_path, "log-outputs: []\n"))
    log_info(log, "here")
    close_logger(log)

    assert '"msg":"here"' in capfd.readouterr().err


def test_a_proxy_that_is_off_without_quotes_is_refused_as_by_etcd(tmp_path: Path) -> None:
    assert read(tmp_path, "proxy: 'off'\n") == Config()
    with pytest.raises(ConfigFileExit, match="unexpected error setting up proxyFlag: invalid value"):
        read(tmp_path, "proxy: off\n")


def test_no_validity_is_one_year(tmp_path: Path) -> None:
    assert read(tmp_path, "self-signed-cert-validity: 0\n").self_signed_cert_validity_years == 1


def test_maps_hold_what_the_flags_of_tls_and_sockets_say(tmp_path: Path) -> None:
    config = read(
        tmp_path,
        "client-transport-security: {cert-file: a, key-file: b, client-cert-auth: true}\n"
        "peer-transport-security: {cert-file: c, allowed-cn: [d, 'e,f'], skip-client-san-verification: true}\n"
        "socket-options: {reuse-port: true}\n",
    )

    assert (config.cert_file, config.key_file, config.client_cert_auth) == ("a", "b", True)
    assert (config.peer_cert_file, config.peer_cert_allowed_cn) == ("c", ("d", "e,f"))
    assert (config.peer_skip_client_san_verification, config.socket_reuse_port) == (True, True)


def test_lists_and_comma_strings(tmp_path: Path) -> None:
    config = read(
        tmp_path,
        "log-outputs: [stdout, /tmp/x]\n"
        "listen-client-urls: http://127.0.0.1:2,http://127.0.0.1:1\n"
        "host-whitelist: b,a\ncors: '*'\n",
    )

    assert config.log_outputs == ("stdout", "/tmp/x")
    assert config.listen_client_urls == ("http://127.0.0.1:1", "http://127.0.0.1:2")
    assert (config.host_whitelist, config.cors) == (("a", "b"), ("*",))


def test_listening_elsewhere_keeps_the_default_advertised(tmp_path: Path) -> None:
    """Unlike on the command line, where that is refused."""
    config = read(tmp_path, "listen-client-urls: http://127.0.0.1:1\n")

    assert config.advertise_client_urls == ("http://localhost:2379",)


def test_null_and_empty_urls_are_not_set(tmp_path: Path) -> None:
    assert read(tmp_path, "name: null\nlisten-peer-urls: ''\nclient-transport-security:\n") == Config()


def test_a_wrong_url_ends_the_program_without_a_log_line(tmp_path: Path) -> None:
    with pytest.raises(ConfigFileExit, match="unexpected error setting up listen-peer-urls: URL scheme must be"):
        read(tmp_path, "listen-peer-urls: foo\n")


def test_a_file_that_is_no_configuration(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="larger than"):
        read(tmp_path, "#" * (1024 * 1024 + 1))
    (tmp_path / "binary").write_bytes(b"name: \xff\n")
    with pytest.raises(ConfigError, match="invalid leading UTF-8 octet"):
        read_config_file(str(tmp_path / "binary"))


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("encoding", "mark"), [("utf-8", ""), ("utf-8", "\ufeff"), ("utf-16-le", "\ufeff"), ("utf-16-be", "\ufeff")]
)
def test_encodings_and_line_ends(tmp_path: Path, encoding: str, mark: str, line_end: str) -> None:
    path = tmp_path / "etcd.yml"
    path.write_bytes(f"{mark}name: Zürich{line_end}max-wals: 3{line_end}".encode(encoding))

    assert config_of_file(read_config_file(str(path))) == Config(name="Zürich", max_wals=3)


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-16-be", "utf-32"])
def test_an_encoding_that_upstream_refuses_is_refused_with_advice(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "etcd.yml"
    path.write_bytes("# für Zürich\nname: m1\n".encode(encoding))

    with pytest.raises(ConfigError) as refused:
        read_config_file(str(path))
    assert refused.value.advice.startswith(f"save {path} as UTF-8")


def test_a_list_is_no_file_name(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"array into Go struct field configYAML\.peer-transport-security\.cert-file"):
        read(tmp_path, "peer-transport-security: {cert-file: [a]}")
