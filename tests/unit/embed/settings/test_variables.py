"""ETCD_* variables: precedence, shadowing, unknown ones."""

import json

import pytest

from etcdkit.base.log import close_logger
from etcdkit.embed.settings.errors import ConfigError, ShadowedVariable
from etcdkit.embed.settings.flags import parse_arguments
from etcdkit.embed.settings.variables import add_variables
from tests.support.log_output import logger_to


class Lines:
    def __init__(self) -> None:
        self.lines: list[bytes] = []

    def write(self, line: bytes) -> None:
        self.lines.append(line)

    def close(self) -> None:
        pass


def read(arguments: list[str], environment: dict[str, str]) -> tuple[dict[str, object], list[str]]:
    """Return the settings, and the messages logged."""
    lines = Lines()
    log = logger_to(lines)
    parsed = parse_arguments(arguments)
    try:
        add_variables(parsed, environment, log)
    finally:
        close_logger(log)
    return parsed.values, [json.loads(line)["msg"] for line in lines.lines]


def test_a_variable_stands_in_for_its_flag() -> None:
    values, messages = read(["--name=a"], {"ETCD_MAX_WALS": "7", "PATH": "/bin"})

    assert values == {"name": "a", "max-wals": 7}
    assert messages == ["recognized and used environment variable"]


def test_an_empty_variable_is_not_used() -> None:
    values, messages = read([], {"ETCD_NAME": ""})

    assert values == {}
    assert messages == ["unrecognized environment variable"]


def test_a_variable_whose_flag_is_given_is_fatal_even_when_empty() -> None:
    with pytest.raises(ShadowedVariable) as caught:
        read(["--name=a", "--max-wals=7", "--data-dir=d"], {"ETCD_NAME": "", "ETCD_DATA_DIR": "d"})

    assert (caught.value.name, caught.value.flags) == ("ETCD_NAME", ["--name", "--data-dir"])


def test_unknown_variables_are_only_told_of() -> None:
    assert read([], {"ETCD_NOPE": "1"})[1] == ["unrecognized environment variable"]


def test_passwords_are_not_logged() -> None:
    lines, parsed = Lines(), parse_arguments([])
    log = logger_to(lines)
    variables = {"ETCD_AUTO_JOIN_PASSWORD": "s3", "ETCD_AUTO_JOIN_USER": "root:s3", "ETCD_DISCOVERY_PASSWORD": "s3"}

    add_variables(parsed, variables, log)
    close_logger(log)

    assert parsed.values["discovery-password"] == "s3"
    assert len(lines.lines) == 3 and b"s3" not in b"".join(lines.lines)


def test_the_version_is_not_printed_because_of_a_variable() -> None:
    values, messages = read([], {"ETCD_VERSION": "true"})

    assert values == {}
    assert messages == ["cannot set special environment variable"]


def test_the_last_wrong_variable_by_name_is_complained_of() -> None:
    with pytest.raises(ConfigError, match='invalid value "x" for ETCD_SNAPSHOT_COUNT: parse error'):
        read([], {"ETCD_SNAPSHOT_COUNT": "x", "ETCD_MAX_WALS": "y"})


def test_the_value_of_an_unknown_variable_is_not_logged() -> None:
    lines = Lines()
    log = logger_to(lines)
    add_variables(parse_arguments([]), {"ETCD_S3_SECRET_KEY": "s3cret"}, log)
    close_logger(log)

    (line,) = lines.lines
    assert json.loads(line)["environment-variable"] == "ETCD_S3_SECRET_KEY"
    assert b"s3cret" not in line
