"""Answers are kept for a moment, and never longer than until a write."""

import pytest

from etcdkit.proxy.grpc.range_cache import ANSWER_BYTES_MAX, CACHE_SECONDS_MAX, ENTRIES_MAX, RangeCache

NAME = b"token", b"request"


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


def filled(key: bytes, end: bytes = b"") -> RangeCache:
    cache = RangeCache(Clock())
    cache.finish(cache.begin(NAME, key, end), b"answer")
    return cache


def test_an_answer_is_for_its_token_and_for_a_moment() -> None:
    clock = Clock()
    cache = RangeCache(clock)
    cache.finish(cache.begin(NAME, b"a", b""), b"answer")

    assert cache.find(NAME) == b"answer"
    assert cache.find((b"other", NAME[1])) is None
    clock.now = CACHE_SECONDS_MAX
    assert cache.find(NAME) is None
    assert (cache.hits, cache.misses) == (1, 2)


@pytest.mark.parametrize(
    ("cached", "written", "is_kept"),
    [
        ((b"b", b""), (b"b", b""), False),
        ((b"b", b""), (b"c", b""), True),
        ((b"b", b""), (b"a", b"b"), True),
        ((b"b", b""), (b"a", b"c"), False),
        ((b"b", b""), (b"a", b"\0"), False),
        ((b"b", b"d"), (b"a", b""), True),
        ((b"b", b"d"), (b"c", b""), False),
        ((b"b", b"d"), (b"d", b""), True),
        ((b"b", b"d"), (b"a", b"b"), True),
        ((b"b", b"d"), (b"c", b"\0"), False),
        ((b"b", b"\0"), (b"x", b"y"), False),
    ],
)
def test_a_write_removes_what_it_may_have_changed(
    cached: tuple[bytes, bytes], written: tuple[bytes, bytes], is_kept: bool
) -> None:
    cache = filled(*cached)
    cache.invalidate(*written)

    assert (cache.find(NAME) is not None, len(cache)) == (is_kept, int(is_kept))


def test_a_read_that_began_before_a_write_is_not_kept() -> None:
    cache = RangeCache(Clock())
    entry = cache.begin(NAME, b"a", b"")
    cache.invalidate(b"a")
    cache.finish(entry, b"old")

    assert cache.find(NAME) is None


def test_it_is_bounded() -> None:
    cache = RangeCache(Clock())
    for number in range(ENTRIES_MAX + 1):
        cache.finish(cache.begin((b"", b"%d" % number), b"%d" % number, b""), b"")
    cache.finish(cache.begin(NAME, b"a", b""), bytes(ANSWER_BYTES_MAX + 1))

    assert len(cache) == ENTRIES_MAX - 1
    assert cache.find((b"", b"0")) is None
    cache.clear()
    assert len(cache) == 0


def test_equal_reads_that_overlap_fill_it_and_the_latest_one_counts():
    cache = RangeCache(Clock())
    first, second, third = (cache.begin(NAME, b"a", b"") for _ in range(3))

    cache.finish(first, b"first")
    assert cache.find(NAME) == b"first"
    cache.finish(third, b"third")
    cache.finish(second, b"second")
    assert cache.find(NAME) == b"third"


def test_a_read_from_before_a_write_does_not_fill_the_entry_of_a_later_one():
    cache = RangeCache(Clock())
    early = cache.begin(NAME, b"a", b"")
    cache.invalidate(b"a")
    late = cache.begin(NAME, b"a", b"")

    cache.finish(early, b"old")
    assert cache.find(NAME) is None
    cache.finish(late, b"new")
    assert cache.find(NAME) == b"new"


def test_the_oldest_responses_go_when_the_bytes_are_used_up():
    cache = RangeCache(Clock(), bytes_max=2500)
    for key in (b"a", b"b", b"b", b"c"):
        cache.finish(cache.begin((b"", key), key, b""), bytes(1000))

    assert [cache.find((b"", key)) is not None for key in (b"a", b"b", b"c")] == [False, True, True]
