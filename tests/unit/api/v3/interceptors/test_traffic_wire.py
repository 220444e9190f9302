"""What is read from bytes is what protobuf reads."""

from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.interceptors.traffic_wire import find_revision


def test_revisions():
    for member_id in (1, 2**64 - 1):
        header = HeaderEncoder(cluster_id=300, member_id=member_id, get_term=lambda: 24, get_revision=lambda: 1)
        for revision in (1, 127, 128, 2**63 - 1):
            assert find_revision(header.encode(revision) + b"\x18\x05") == revision
        assert find_revision(header.encode_without_revision()) == find_revision(b"") == 0
