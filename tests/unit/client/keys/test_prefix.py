"""What a listing and an export cost on keys of different shapes. tests/compat/keys checks them on real members."""

import string
from bisect import bisect_left
from random import Random

import pytest

from etcdkit.client.keys.folders import FolderReader
from etcdkit.client.keys.prefix import PAGE_KEYS_MAX, ValueReader
from etcdkit.pb import rpc_pb2 as rpc

LETTERS = string.ascii_letters + string.digits


class Reading:
    """Reads with a list as the member. `counted` is how many keys upstream visits for the counts."""

    def __init__(self, reader, keys):
        self.items, self.pages, self.counted = [], [], 0
        while not reader.is_done:
            request = reader.request()
            low, high = bisect_left(keys, request.key), bisect_left(keys, request.range_end)
            page = keys[low : min(high, low + request.limit)]
            answer = rpc.RangeResponse(kvs=[{"key": key} for key in page], count=high - low)
            answer.more = answer.count > len(page)
            self.items += reader.take(answer)
            self.pages.append(page)
            self.counted += answer.count


def make_keys(seed, *, folders, size, letters=LETTERS):
    def name():
        return "".join(random.choices(letters, k=12))

    random = Random(seed)
    return sorted(f"/a/{folder}/{name()}".encode() for folder in [name() for _ in range(folders)] for _ in range(size))


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize(
    ("folders", "size", "requests_max"), [(1000, 1, 10), (1000, 2, 15), (300, 20, 40), (50, 200, 80), (3, 3000, 15)]
)
def test_the_requests_of_a_listing_follow_its_output(seed, folders, size, requests_max):
    reading = Reading(FolderReader(b"/a/", b"/"), make_keys(seed, folders=folders, size=size))
    assert len(reading.items) == folders
    assert len(reading.pages) <= requests_max


def test_a_listing_reads_little_of_large_folders():
    reading = Reading(FolderReader(b"/a/", b"/"), make_keys(0, folders=10, size=1000))
    assert sum(map(len, reading.pages)) <= 500


@pytest.mark.parametrize("letters", [LETTERS, string.digits, "0123456789abcdef"])
@pytest.mark.parametrize(("folders", "size"), [(1, 20_000), (10_000, 2)])
def test_an_export_of_small_values_has_long_pages_and_counts_each_key_a_few_times(letters, folders, size):
    keys = make_keys(0, folders=folders, size=size, letters=letters)
    reading = Reading(ValueReader(b"/a/"), keys)
    assert [pair.key for pair in reading.items] == keys
    assert len(reading.pages) <= 1.4 * len(keys) / PAGE_KEYS_MAX
    assert reading.counted <= 12 * len(keys)


@pytest.mark.parametrize("size", [100, 300, 1000, 2500, 5000])
def test_the_requests_of_an_export_do_not_depend_on_the_size_of_its_folders(size):
    keys = make_keys(0, folders=20_000 // size, size=size)
    reading = Reading(ValueReader(b"/a/"), keys)
    assert [pair.key for pair in reading.items] == keys
    assert len(reading.pages) <= 1.4 * len(keys) / PAGE_KEYS_MAX
