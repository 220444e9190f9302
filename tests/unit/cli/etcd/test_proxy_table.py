"""Defaults of the sub-commands' flags; `test_tcp_gateway_real.py` compares the texts with the real program's."""

from etcdkit.cli.etcd.proxy_table import GATEWAY_FLAGS


def test_defaults_can_be_parsed() -> None:
    values = {flag.name: flag.parse(flag.default) for flag in GATEWAY_FLAGS}

    assert values["retry-delay"] == 60_000_000_000
    assert values["endpoints"] == ["127.0.0.1:2379"]
