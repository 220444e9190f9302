from etcdkit.transport.http2._nghttp2 import Stream

COLLECTOR_HEADER_BYTES = 16
SMALL_OBJECT_BYTES_MAX = 512


def test_a_stream_fits_into_the_allocator_for_small_objects():
    """With malloc, each small request costs about 2% more."""
    assert Stream.__basicsize__ + COLLECTOR_HEADER_BYTES <= SMALL_OBJECT_BYTES_MAX
