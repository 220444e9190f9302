import pytest

from etcdkit.transport.http2.choice import BINDING

COLLECTOR_HEADER_BYTES = 16
SMALL_OBJECT_BYTES_MAX = 512


def test_a_stream_fits_into_the_allocator_for_small_objects():
    """With malloc, each small request costs about 2% more."""
    stream_bytes = pytest.importorskip(BINDING).Stream.__basicsize__

    assert stream_bytes + COLLECTOR_HEADER_BYTES <= SMALL_OBJECT_BYTES_MAX
