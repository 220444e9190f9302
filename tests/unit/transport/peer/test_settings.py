"""Who we say we are, and relations between the times."""

from etcdkit.storage.native_format import NATIVE_FORMAT
from etcdkit.transport.peer.settings import PeerIdentity, Timeouts
from etcdkit.transport.tls.connection import HANDSHAKE_SECONDS


def test_the_headers_are_etcds_and_our_store_format() -> None:
    own = PeerIdentity(member_id=0xAB, cluster_id=0xCD, peer_urls=["http://a:1", "http://b:1"])

    assert dict(own.headers()) == {
        "X-Server-From": "ab",
        "X-Server-Version": "3.5.37",
        "X-Min-Cluster-Version": "3.0.0",
        "X-Etcd-Cluster-Id": "cd",
        "X-Peerurls": "http://a:1,http://b:1",
        "x-etcdkit-store-format": NATIVE_FORMAT,
    }


def test_a_living_link_is_never_given_up() -> None:
    """etcd's numbers: a heartbeat each 5/3 s, for a reader with a patience of 5 s."""
    times = Timeouts()

    assert times.link_heartbeat_seconds * 3 == times.read_seconds == 5.0
    assert times.idle_seconds == 4.0


def test_a_probe_comes_before_the_connection_of_the_last_one_is_closed() -> None:
    """With equal times, each probe made a TLS handshake: a third of an idle member's CPU time."""
    assert Timeouts().probe_seconds <= Timeouts().idle_seconds - 0.5


def test_a_busy_peer_has_as_long_for_its_response_as_for_a_handshake() -> None:
    assert Timeouts().answer_seconds == HANDSHAKE_SECONDS == 10.0
