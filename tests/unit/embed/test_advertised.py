"""Port 0 in what a member advertises."""

from pathlib import Path
from typing import Any

import pytest

from etcdkit.embed.advertised import with_real_ports
from etcdkit.embed.settings.config import Config

ANY = "http://127.0.0.1:0"


@pytest.mark.parametrize(
    ("listened", "advertised", "expected"),
    [
        ((ANY,), None, ("http://127.0.0.1:4001",)),
        ((ANY, "http://127.0.0.1:5"), None, ("http://127.0.0.1:4001", "http://127.0.0.1:5")),
        (("http://0.0.0.0:0",), ("http://10.0.0.5:0",), ("http://10.0.0.5:4001",)),
        (("http://[::1]:0",), None, ("http://[::1]:4001",)),
        ((ANY,), ("https://proxy.example:443",), ("https://proxy.example:443",)),
        (("http://127.0.0.1:5",), None, ("http://localhost:2379",)),
        (("unix://clients:0",), None, ("http://localhost:2379",)),
    ],
)
def test_clients_are_told_the_port_that_the_kernel_has_chosen(
    tmp_path: Path, listened: tuple[str, ...], advertised: tuple[str, ...] | None, expected: tuple[str, ...]
) -> None:
    settings: dict[str, Any] = {} if advertised is None else {"advertise_client_urls": advertised}
    config = Config(data_dir=str(tmp_path), listen_client_urls=listened, **settings)
    ports = [4001, 4002][: len(listened)]

    real = with_real_ports(config, client_ports=ports, peer_ports=[2380])

    assert real.advertise_client_urls == expected


def test_a_new_member_is_in_its_cluster_with_the_real_peer_port(tmp_path: Path) -> None:
    config = Config(data_dir=str(tmp_path), name="a", listen_peer_urls=(ANY,), initial_advertise_peer_urls=(ANY,))
    named = with_real_ports(
        Config(data_dir=str(tmp_path), listen_peer_urls=(ANY,)), client_ports=[2379], peer_ports=[4001]
    )
    assert named.initial_advertise_peer_urls == ("http://127.0.0.1:4001",)
    assert named.initial_cluster == "default=http://127.0.0.1:4001"

    (tmp_path / "member" / "wal").mkdir(parents=True)
    (tmp_path / "member" / "wal" / "0000000000000000-0000000000000000.wal").touch()
    restarted = with_real_ports(config, client_ports=[2379], peer_ports=[4002])
    assert restarted.initial_cluster == config.initial_cluster, "its log has its cluster"
