"""The start-up log."""

import pytest

from etcdkit.base.go.urls import parse_url
from etcdkit.base.version import RELEASE
from etcdkit.embed.settings.config import Config
from etcdkit.embed.startup_log import log_dashboard, log_starting
from tests.unit.log_lines import Lines, logger_with


def test_settings_are_logged_under_etcds_names() -> None:
    lines = Lines()
    log_starting(logger_with(lines), Config(auto_compaction_retention="1h30m"), member_initialized=False)
    entry = lines.lines[0]

    assert entry["msg"] == "starting an etcd server"
    assert (entry["etcd-version"], entry["etcdkit-release"]) == ("3.5.37", RELEASE)
    assert (entry["election-timeout"], entry["auto-compaction-retention"]) == ("1s", "1h30m0s")
    assert (entry["member-dir"], entry["quota-size-bytes"]) == ("default.etcd/member", 2147483648)


@pytest.mark.parametrize(("implementation", "levels"), [("c", []), ("python", ["warn"])])
def test_only_the_slow_checksum_gets_a_warning(monkeypatch, implementation, levels):
    monkeypatch.setattr("google_crc32c.implementation", implementation)
    lines = Lines()

    log_starting(logger_with(lines), Config(), member_initialized=False)

    assert [line["level"] for line in lines.lines if "CRC-32C" in line["msg"]] == levels


@pytest.mark.parametrize(
    ("mode", "retention", "is_warned"),
    [("revision", "1h", True), ("revision", "+1000", False), ("revision", "0s", False), ("periodic", "1h", False)],
)
def test_a_duration_that_counts_as_revisions_gets_a_warning(mode, retention, is_warned):
    lines, config = Lines(), Config(auto_compaction_mode=mode, auto_compaction_retention=retention)

    log_starting(logger_with(lines), config, member_initialized=False)

    assert any("keeps 3,600,000,000,000 revisions" in line["msg"] for line in lines.lines) == is_warned
    assert any("retention" in line["msg"] for line in lines.lines) == is_warned


def test_urls_of_discovery_are_logged_without_passwords() -> None:
    lines = Lines()
    config = Config(discovery="http://u:s3cret@h/t", discovery_proxy="p:s3cret@h:1")
    log_starting(logger_with(lines), config, member_initialized=False)
    entry = lines.lines[0]

    assert (entry["discovery-url"], entry["discovery-proxy"]) == ("http://u:(hidden)@h/t", "p:(hidden)@h:1")


@pytest.mark.parametrize(
    ("setting", "url", "logged"),
    [
        ("loopback", "http://localhost:0", ["http://localhost:7/dashboard/"]),
        ("loopback", "https://0.0.0.0:7", ["https://127.0.0.1:7/dashboard/"]),
        ("loopback", "http://[::]:7", ["http://[::1]:7/dashboard/"]),
        ("loopback", "http://10.0.0.1:7", []),
        ("true", "http://10.0.0.1:7", ["http://10.0.0.1:7/dashboard/"]),
        ("true", "unix://socket:7", []),
        ("false", "http://127.0.0.1:7", []),
    ],
)
def test_the_dashboard_is_logged_only_where_it_opens(setting, url, logged):
    lines = Lines()
    log_dashboard(logger_with(lines), Config(enable_dashboard=setting), parse_url(url), 7)
    assert [line["url"] for line in lines.lines] == logged
