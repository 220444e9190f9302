"""Log records of a member that runs inside another program."""

import logging

import pytest

from etcdkit.base.log import log_debug, log_info, log_warn, named, silent_logger
from etcdkit.embed.host_log import member_logger


def test_records_go_the_way_of_the_hosts_logger(caplog: pytest.LogCaptureFixture) -> None:
    """The logger has no handlers of its own; those of its parents show the fields, too."""
    with caplog.at_level(logging.INFO, "host"):
        log = member_logger(logging.getLogger("host.etcd"))
        log_info(log, "added member", cluster_id="cdf8")
        log_warn(named(log, "raft"), "slow")
        log_debug(log, "not shown")

    assert caplog.record_tuples == [
        ("host.etcd", logging.INFO, 'added member {"cluster-id": "cdf8"}'),
        ("host.etcd.raft", logging.WARNING, "slow"),
    ]


def test_filters_of_the_host_count(caplog: pytest.LogCaptureFixture) -> None:
    host = logging.getLogger("filtering")

    def refuse(record: logging.LogRecord) -> bool:
        return "secret" not in record.getMessage()

    host.addFilter(refuse)
    with caplog.at_level(logging.INFO, "filtering"):
        log = member_logger(host)
        log_info(log, "secret")
        log_info(log, "open")
    host.removeFilter(refuse)

    assert caplog.messages == ["open"]


def test_a_logger_of_the_members_own_is_used_as_it_is() -> None:
    log = silent_logger()
    assert member_logger(log) is log
