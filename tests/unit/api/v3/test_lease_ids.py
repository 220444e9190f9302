"""The ids that a member chooses for leases."""

from random import Random

from etcdkit.api.v3.lease_ids import LEASE_IDS, LeaseIds


class Dice(Random):
    def __init__(self, *ids):
        self._ids = list(ids)

    def choice(self, ids):
        return self._ids.pop(0)


def take(ids, count):
    return [ids.next_id() for _ in range(count)]


def test_a_reader_of_json_does_not_round_them():
    ids = [each for seed in range(100) for each in take(LeaseIds(Random(seed), lambda _: False), 100)]

    assert [int(float(each)) for each in ids] == ids
    assert len(set(ids)) == len(ids)


def test_the_count_goes_on_elsewhere_at_the_end_of_the_range():
    first, last = LEASE_IDS[0], LEASE_IDS[-1]

    assert last == 2**53 - 1
    assert take(LeaseIds(Dice(last - 1, first), lambda _: False), 3) == [last, first, first + 1]


def test_the_count_leaves_a_range_that_is_in_use():
    first = LEASE_IDS[0]
    in_use = range(first + 2, first + 50)

    ids = LeaseIds(Dice(first, first + 9, first + 70), in_use.__contains__)

    assert take(ids, 3) == [first + 1, first + 70, first + 71]
