"""What a connection that failed is called: Go's words, with the cause."""

import socket
import ssl

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.errors import dial_error, preface_error


def test_a_server_that_wants_a_certificate_says_so() -> None:
    alert = ssl.SSLError(1, "tlsv13 alert certificate required")
    alert.reason = "TLSV13_ALERT_CERTIFICATE_REQUIRED"

    assert "server preface: remote error: tls: certificate required" in preface_error(alert, "a:1").text
    assert "server preface: EOF" in preface_error(None, "a:1").text
    assert "server preface: i/o timeout" in preface_error(TimeoutError(), "a:1").text


@pytest.mark.parametrize("cause", [UnicodeError("label empty"), socket.gaierror(-2, "Name or service not known")])
def test_a_name_that_is_none(cause: Exception) -> None:
    assert dial_error("a..b:2379", "tcp", cause).text.endswith('dial tcp: lookup a..b: no such host"')


def test_a_name_that_cannot_be_looked_up_is_no_bug() -> None:
    with RpcClient(["a..b:2379"], command_timeout=0.5) as client, pytest.raises(EtcdError) as failure:
        client.kv.get(b"a")
    assert "lookup a..b: no such host" in failure.value.reason
