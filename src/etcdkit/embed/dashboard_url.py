"""The address at which a browser on the member's machine opens the dashboard."""

from ipaddress import ip_address

from etcdkit.base.go.urls import Url, is_address, join_host_port
from etcdkit.embed.settings.config import Config


def find_dashboard_url(config: Config, url: Url, port: int) -> str:
    """Return the address at a listener for HTTP, whose real port is `port`; empty if it does not open there."""
    if config.enable_dashboard == "false" or url.is_socket:
        return ""
    host = url.hostname
    if is_address(host):
        address = ip_address(host)
        if address.is_unspecified:
            host = "127.0.0.1" if address.version == 4 else "::1"
        elif config.enable_dashboard == "loopback" and not address.is_loopback:
            return ""
    return f"{url.scheme}://{join_host_port(host, port)}/dashboard/"
