import random
import re
import tracemalloc
from collections import Counter

import pytest

from etcdkit.client.usage.tally import UsageTally


def names_of(keys, prefix=b"", depth=1, delimiter=b"/"):
    tally = UsageTally(prefix, depth=depth, delimiter=delimiter, rows_max=100)
    for key in keys:
        tally.add(key, 1)
    return [(row.name, row.is_key, row.keys) for row in tally.report(1).rows]


def test_rows_are_folders_and_shorter_keys():
    keys = [b"/a", b"/a/", b"/a/b/1", b"/a/b/2", b"/a/c"]
    assert names_of(keys) == [(b"/a/", False, 4), (b"/a", True, 1)]
    assert names_of(keys, depth=2) == [(b"/a/b/", False, 2), (b"/a", True, 1), (b"/a/", True, 1), (b"/a/c", True, 1)]
    assert names_of(keys[2:], prefix=b"/a") == names_of(keys[2:], prefix=b"/a/") == names_of(keys[2:], depth=2)


@pytest.mark.parametrize("seed", range(30))
def test_the_largest_rows_and_the_rest_are_exact(seed):
    rng = random.Random(seed)
    depth, delimiter, rows_max = rng.randint(1, 3), rng.choice([b"/", b"//", b"\xff"]), rng.randint(1, 20)
    sizes = {bytes(rng.choices(b"a/\xff\0", k=rng.randint(1, 7))): rng.randint(1, 999) for _ in range(300)}
    folder = re.compile(b"(?:.+?%s){%d}" % (re.escape(delimiter), depth), re.DOTALL)
    expected = Counter()
    tally = UsageTally(b"", depth=depth, delimiter=delimiter, rows_max=rows_max)
    for key in sorted(sizes):
        found = folder.match(key)
        expected[found[0] if found else key] += sizes[key]
        tally.add(key, sizes[key])

    report = tally.report(7)

    assert [(row.name, row.size_bytes) for row in report.rows] == expected.most_common(rows_max)
    assert report.rest_rows == len(expected) - len(report.rows)
    assert (report.total.keys, report.total.size_bytes) == (len(sizes), sum(sizes.values()))


def test_memory_does_not_grow_with_the_rows():
    tally = UsageTally(b"", depth=1, delimiter=b"/", rows_max=10)
    tracemalloc.start()
    try:
        for number in range(10_000):
            tally.add(b"%06d" % number, number)
        assert tracemalloc.get_traced_memory()[1] < 200_000
    finally:
        tracemalloc.stop()
