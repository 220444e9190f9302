"""Blocks are split and merged, and an intact store is never called damaged."""

import random
from contextlib import closing

import pytest

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema import buckets

pytestmark = pytest.mark.medium


@pytest.mark.parametrize("bucket", [buckets.KEY, buckets.LEASE, buckets.AUTH_USERS])
def test_random_changes_agree_with_a_dict(tmp_path, bucket):
    rng, model = random.Random(bucket), {}
    lengths = [0, 0, 5, 399, 400, 401, 511, *([600] if bucket in buckets.WITH_LONG_KEYS else [])]
    keys = [(b"%d" % rng.randrange(300)).ljust(rng.choice(lengths), b"\0") for _ in range(900)]
    with closing(Backend.open(tmp_path)) as backend:
        scrub = backend.start_scrub()
        for share_of_puts in [1, 1, 0.5, 0, 0, 0, 0, 0.1, 1, 0.9, 0.2, 0]:
            for key in rng.sample(keys, rng.choice([5, 500, 800])):
                if rng.random() < share_of_puts:
                    model[key] = rng.randbytes(rng.randrange(4))
                    backend.put(bucket, key, model[key])
                else:
                    model.pop(key, None)
                    backend.delete(bucket, key)
            backend.end_batch()
            backend.flush()
            next(scrub, None)
            items = sorted(model.items())
            assert backend.scan(bucket, b"", None) == items
            for key in rng.sample(keys, 10):
                assert backend.get(bucket, key) == model.get(key)
                assert backend.scan(bucket, key, None, 3) == [item for item in items if item[0] >= key][:3]
        list(scrub)


def test_blocks_go_away_with_their_records(tmp_path):
    with closing(Backend.open(tmp_path)) as backend:
        keys = [b"%05d" % number for number in range(5000)]
        for key in keys:
            backend.put(buckets.KEY, key, b"")
        backend.end_batch()
        backend.flush()
        for key in keys:
            if not key.endswith(b"00"):
                backend.delete(buckets.KEY, key)
        backend.end_batch()
        backend.flush()
        with backend.version.env.begin() as txn:
            assert txn.stat(backend.version.checksums_db)["entries"] <= buckets.COUNT + 2
