"""Each key of a configuration file has its effect, is named in a warning, or stops the start."""

import json
from dataclasses import replace

import pytest

from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.config_file import read_config_file
from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.flag_table import BY_NAME, setting_flags
from etcdkit.embed.settings.flags import parse_arguments
from etcdkit.embed.settings.precedence import config_of_file
from tests.support.go_file_keys import FLAG_NAMES, OTHER_NAMES, REFUSED, WITHOUT_EFFECT, nested

# By kind of flag: a value in the file, and the same value on the command line.
EXAMPLES = {
    "string": ("x", "x"),
    "duration": (7_000_000_000, "7s"),
    "urls": ("http://b:1, http://a:1", "http://a:1,http://b:1"),
    "urls-or-star": ("http://a:1", "http://a:1"),
    "strings": ("b, a", "a,b"),
    "cipher-suites": (["A", "B"], "A, B"),
    "gates": ("LeaseCheckpoint=true", "LeaseCheckpoint=true"),
}


@pytest.fixture
def read(tmp_path):
    """Return the Config of a file, and the fields of the warnings."""

    def read(content):
        path = tmp_path / "etcd.yml"
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        parsed = read_config_file(str(path))
        return config_of_file(parsed), [fields for _, fields in parsed.warnings]

    return read


def example(flag):
    if flag.kind == "bool":
        return (True, "true") if flag.default == "false" else (False, "false")
    if flag.choices:
        return (next(choice for choice in flag.choices if choice != flag.default),) * 2
    return (["a", "b"], "a,b") if flag.name == "log-outputs" else EXAMPLES.get(flag.kind, (7, "7"))


@pytest.mark.parametrize("name", sorted({*FLAG_NAMES, *(flag.name for flag in setting_flags())}))
def test_the_name_of_a_flag_does_what_the_flag_does(read, name):
    value, text = example(BY_NAME[name])

    config, warnings = read({name: value})

    assert config == config_of_file(parse_arguments([f"--{name}={text}"])) != Config()
    assert warnings == []


@pytest.mark.parametrize("key", OTHER_NAMES)
def test_other_keys_of_etcd_set_their_field(read, key):
    value, field, expected = OTHER_NAMES[key]

    config, warnings = read(nested(key, value))

    assert replace(config, initial_cluster="") == Config(initial_cluster="", **{field: expected})
    assert warnings == []


@pytest.mark.parametrize("key", REFUSED)
def test_keys_of_etcd_that_are_not_supported_stop_the_start(read, key):
    with pytest.raises(ConfigError, match=f"(?i){key}"):
        read(nested(key, {"a": {}}))


@pytest.mark.parametrize("key", WITHOUT_EFFECT)
def test_keys_without_an_effect_in_etcd_cause_a_warning(read, key):
    config, (warning,) = read({key: True})

    assert (config, warning["key"]) == (Config(), key.lower())


def test_discovery_in_a_file_replaces_the_default_cluster(read):
    config, _ = read("discovery-config: {token: t, client: {endpoints: ['a:1']}}")

    assert (config.initial_cluster, config.cluster_token) == ("", "t")


@pytest.mark.parametrize(
    ("text", "key", "nearest"),
    [
        ("data_dir: x", "data_dir", "data-dir"),
        ("snapshot-cuont: 1", "snapshot-cuont", "snapshot-count"),
        ("client-transport-securty: {a: b}", "client-transport-securty", "client-transport-security"),
        ("socket-options: {reuse-prot: true}", "socket-options.reuse-prot", "socket-options.reuse-port"),
        ("socket-options: {name: a}", "socket-options.name", "name"),
        ("zzz: 1", "zzz", ""),
        ("ca-file: x", "ca-file", "trusted-ca-file"),
        # Similar to a key with another meaning.
        ("enable-v3: false", "enable-v3", ""),
        ("min-wals: 1", "min-wals", ""),
        ("log-dir: x", "log-dir", ""),
        # About access, but it holds anyway, or says nothing.
        ("client_cert_auth: false", "client_cert_auth", "client-cert-auth"),
        ("cert_file: ''", "cert_file", "cert-file"),
    ],
)
def test_an_unknown_key_is_named_with_the_nearest_known_one(read, text, key, nearest):
    assert read(text) == (Config(), [{"key": key, "nearest_known_key": nearest}])


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("client_cert_auth: true", "write client-cert-auth"),
        ("ETCD_PEER_CRL_FILE: x", "write peer-crl-file"),
        ("--enable-dashboard: false", "write enable-dashboard"),
        ("allowed-cn: [a]", "write client-transport-security.allowed-cn or peer-transport-security.allowed-cn"),
        ("client-transport-security: {tls-min-version: TLS1.3}", "write tls-min-version"),
        (
            "client-cert-auth: true\npeer-transport-security: {clientCertAuth: true}",
            "write peer-transport-security.client-cert-auth",
        ),
        (
            "client-cert-auth: true\nclient-transport-security: {client-cert-auth: false}",
            "keep only the key client-transport-security.client-cert-auth",
        ),
        *(
            (f"client-transport-security: {{{key}: [a]}}", "write client-transport-security.allowed-cn")
            for key in ("alowed-cn", "allowed-cns", "cert-allowed-cn")
        ),
        ("client-clr-file: x", "write client-crl-file"),
        ("peer-ca-file: x", "write peer-trusted-ca-file"),
        ("peerCrtFile: x", "write peer-cert-file"),
        *(
            (text, "correct or remove it; docs/reference/flags.md has the keys")
            for text in ("peer-csr-file: x", "disable-dashboard: true", "no-client-cert-auth: true")
        ),
        ("enabled-v2: false", "write enable-v2"),
        (
            "peer-client-cert-auth: true\nsecurity: {tls: {client-cert-auth: true}}",
            "write client-cert-auth or client-transport-security.client-cert-auth",
        ),
        *(
            (text, "write it, and its map, once")
            for text in (
                "client-transport-security: &a\n  client-cert-auth: true\nclient-transport-security: {cert-file: a}",
                "client-transport-security: {client-cert-auth: true, client-cert-auth: false}",
                "client-transport-security: {client-cert-auth: true, <<: {client-cert-auth: false}}",
                "name: a\n---\npeer-transport-security: {allowed-cn: [a]}",
                "enable-v2: false\nenable-v2: true",
            )
        ),
    ],
)
def test_a_setting_about_access_is_never_dropped(read, text, advice):
    with pytest.raises(ConfigError) as refused:
        read(text)

    assert refused.value.advice == advice


@pytest.mark.parametrize(
    ("text", "field"),
    [
        ("client-transport-security: {crl-file: x}", "client_crl_file"),
        ("client-transport-security: {client-crl-file: x}", "client_crl_file"),
        ("peer-transport-security: {peer-trusted-ca-file: x}", "peer_trusted_ca_file"),
        ("cert-file: x\nclient-transport-security: {cert-file: x}", "cert_file"),
        ("cert-file: x\nclient-transport-security: {cert-file: ''}", "cert_file"),
        ("cert-file: ''\nclient-transport-security: {cert-file: x}", "cert_file"),
    ],
)
def test_likely_spellings_work(read, text, field):
    assert read(text) == (Config(**{field: "x"}), [])


def test_the_old_name_of_a_key_beside_its_new_name_only_warns(read):
    config, (warning,) = read("peer-transport-security: {trusted-ca-file: x, peer-ca-file: x}")

    assert config == Config(peer_trusted_ca_file="x")
    assert warning["nearest_known_key"] == "peer-transport-security.peer-trusted-ca-file"


def test_one_setting_under_two_names_starts_as_3_6(read):
    config, _ = read(
        "behave-as: 3.6\npeer-skip-client-san-verification: true\n"
        "peer-transport-security: {skip-client-san-verification: true}\n"
        "snapshot-catchup-entries: 7\nexperimental-snapshot-catchup-entries: 7\n"
    )

    assert (config.peer_skip_client_san_verification, config.snapshot_catchup_entries) == (True, 7)


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("name: a\nname: b\n", {"key": "name", "line": 1}),
        (
            "name: b\nsocket-options:\n  reuse-port: true\n  reuse-port: false\n",
            {"key": "socket-options.reuse-port", "line": 3},
        ),
        ("name: a\n<<: {name: b}\n", {"key": "name", "line": 1}),
        ("name: b\n---\nmax-wals: 1\n---\n[", {"key": "max-wals", "line": 3}),
        ("NAME: a\nname: b\n", {"key": "name", "setting": "name"}),
    ],
)
def test_a_key_that_loses_against_another_is_named(read, text, warning):
    assert read(text) == (Config(name="b"), [warning])


def test_a_merged_map_may_override_its_keys(read):
    config, warnings = read(
        "client-transport-security: &tls {cert-file: a, key-file: b}\npeer-transport-security: {<<: *tls, key-file: c}"
    )

    assert (config.peer_cert_file, config.peer_key_file, warnings) == ("a", "c", [])


@pytest.mark.parametrize(
    "text",
    [
        "cert-file: a\ncert-file: a",
        "cert-file: sample\ncert-file: a",
        "client-transport-security: {cert-file: a, key-file: }\nclient-transport-security: {cert-file: a}",
        "cert-file: a\n---\ncert-file: a",
        "template: &tls\n  cert-file: b\nclient-transport-security: {<<: *tls, cert-file: a}",
        "cert-file: a\nother: {name: b, colour: red}",
    ],
)
def test_an_ignored_key_that_costs_no_setting_about_access_only_warns(read, text):
    config, warnings = read(text)

    assert (config, len(warnings)) == (Config(cert_file="a"), 1)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ({f"key{number}": 1 for number in range(1001)}, "more than 1000 unknown keys"),
        ("{a: &x {b: *x, c: *x}}", "anchor 'x' value contains itself"),
    ],
)
def test_unknown_keys_are_limited(read, content, message):
    with pytest.raises(ConfigError, match=message):
        read(content)


@pytest.mark.parametrize(
    ("text", "settings"),
    [
        *((f"enable-dashboard: {word}", {"enable_dashboard": "false"}) for word in ("false", "'off'", "'No'", 0)),
        *((f"enable-dashboard: {word}", {"enable_dashboard": "true"}) for word in ("true", "'on'", "'True'")),
        ("client-limit-by: Address", {"client_limit_by": "address"}),
        ("client-limit-by: User\nlog-format: ''", {}),
        ("client-limit-exempt: ''", {}),
        ("client-limit-exempt: [root, 10.0.0.1]", {"client_limit_exempt": ("root", "10.0.0.1")}),
        ("auto-join: 'true'\naudit-log-max-backups: '3'", {"auto_join": True, "audit_log_max_backups": 3}),
        ("slow-disk-handover: 1m5s", {"slow_disk_handover_seconds": 65.0}),
        ("grpc-keepalive-timeout: 500ms", {"grpc_keepalive_timeout_seconds": 0.5}),
    ],
)
def test_values_as_people_write_them(read, text, settings):
    assert read(text) == (Config(**settings), [])


@pytest.mark.parametrize(
    ("key", "value", "advice"),
    [
        ("enable-dashboard", "local", "valid values: false, loopback, true"),
        ("client-limit-by", "usr", "valid values: user, address"),
        ("behave-as", "3.6.4", "valid values: auto, 3.5, 3.6, 3.7"),
        ("log-format", "yaml", "valid values: console, json"),
        ("slow-disk-handover", "5", ""),
        ("auto-join", "maybe", ""),
    ],
)
def test_a_value_that_the_flag_refuses_is_refused(read, key, value, advice):
    with pytest.raises(ConfigError, match=f'^invalid value "{value}" for {key}: ') as refused:
        read({key: value})

    assert refused.value.advice == advice


def test_a_small_duration_keeps_its_meaning_with_a_warning(read):
    config, warnings = read("slow-disk-handover: 5")

    assert (config.slow_disk_handover_seconds, warnings) == (5e-9, [{"key": "slow-disk-handover", "nanoseconds": 5}])


def test_a_program_cannot_open_the_dashboard_by_an_unknown_word():
    configs = [Config(enable_dashboard=word) for word in (False, "off", True)]

    assert [config.enable_dashboard for config in configs] == ["false", "false", "true"]
    with pytest.raises(ValueError, match="invalid enable_dashboard 'local'; valid values: false, loopback, true"):
        Config(enable_dashboard="local")
