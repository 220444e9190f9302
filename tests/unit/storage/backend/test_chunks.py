"""Chunks end by their number of items or by their size, and no item is lost between them."""

from etcdkit.storage.backend.chunks import CHUNK_BYTES, join_chunk, take_chunk


def test_chunks_follow_each_other_without_a_gap() -> None:
    large = bytes(CHUNK_BYTES)
    items = iter([(b"a", b"1"), (b"b", b"2"), (b"c", large), (b"d", b"4")])

    assert [join_chunk(take_chunk(items, 2)) for _ in range(4)] == [b"a1b2", b"c" + large, b"d4", b""]
