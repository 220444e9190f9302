"""Whether a peer port serves the client API. It does, unless that would be an easier way in than the client ports.

    it admits only members                        served: a member has all data anyway
    a client port admits everyone that it admits  served
    otherwise                                     refused, by `peer_refusal`

The dashboard reaches other members there. Upstream serves the API up to 3.5, on each peer port without TLS.
"""

from collections.abc import Sequence
from ipaddress import ip_address
from typing import Final

from etcdkit.base.certificates.x509 import X509Fields
from etcdkit.base.go.urls import Url, is_address, parse_url
from etcdkit.transport.tls import Credentials

# From where a listener can be reached, in rising order.
UNIX_SOCKET: Final = 0
LOOPBACK: Final = 1
ONE_ADDRESS: Final = 2
ALL_ADDRESSES: Final = 3


class PeerAccess:
    """Compares the two sides of a member, with the CAs that they have at startup."""

    def __init__(self, client_urls: Sequence[str], *, clients: Credentials, peers: Credentials) -> None:
        self._client_urls = [parse_url(url) for url in client_urls]
        self._clients, self._peers = clients.settings, peers.settings
        self._client_cas, self._peer_cas = clients.list_authorities(), peers.list_authorities()

    @property
    def identifies_members(self) -> bool:
        """Whether a certificate that the peer side accepts is a member's, and cannot be just a client's."""
        if not self._peers.wants_client_certificates:
            return False
        if self._peers.allowed_cns or self._peers.allowed_hostnames:
            return True
        is_shared = any(_are_related(peer, client) for peer in self._peer_cas for client in self._client_cas)
        return bool(self._peer_cas) and not is_shared

    def serves_clients(self, peer_url: str) -> bool:
        peer = parse_url(peer_url)
        if peer.is_secure and self.identifies_members:
            return True
        return any(self._is_as_open(client=client, peer=peer) for client in self._client_urls)

    def _is_as_open(self, *, client: Url, peer: Url) -> bool:
        """Return whether the client port admits everyone that the peer port admits."""
        clients, peers = self._clients, self._peers
        if _reach(client) < _reach(peer):
            return False
        if not (client.is_secure and clients.wants_client_certificates):
            return True
        if not (peer.is_secure and peers.wants_client_certificates):
            return False
        if clients.allowed_cns or clients.allowed_hostnames or clients.crl_file not in ("", peers.crl_file):
            return False
        return bool(self._peer_cas) and all(authority in self._client_cas for authority in self._peer_cas)


def _are_related(one: X509Fields, other: X509Fields) -> bool:
    return one == other or one.may_have_signed(other) or other.may_have_signed(one)


def _reach(url: Url) -> int:
    if url.is_socket:
        return UNIX_SOCKET
    if not is_address(url.hostname):
        return LOOPBACK if url.hostname == "localhost" else ONE_ADDRESS
    address = ip_address(url.hostname)
    if address.is_loopback:
        return LOOPBACK
    return ALL_ADDRESSES if address.is_unspecified else ONE_ADDRESS
