"""Which answers of the witnesses confirm a store."""

import pytest

from etcdkit.embed.self_repair.hashes import StoreVerdict, judge

DONOR, UNKNOWN = 1, 0


@pytest.mark.parametrize(
    ("origin", "voters", "equal", "different", "verdict"),
    [
        (DONOR, 2, [DONOR], [], StoreVerdict.UNCONFIRMED),
        (DONOR, 3, [DONOR], [], StoreVerdict.UNCONFIRMED),
        (DONOR, 3, [2], [], StoreVerdict.CONFIRMED),
        (DONOR, 3, [DONOR], [2], StoreVerdict.DIFFERS),
        (DONOR, 3, [2], [DONOR], StoreVerdict.DIFFERS),
        (DONOR, 4, [DONOR, 2], [3], StoreVerdict.CONFIRMED),
        (DONOR, 5, [DONOR, 2], [], StoreVerdict.UNCONFIRMED),
        (DONOR, 5, [DONOR, 2], [3], StoreVerdict.UNCONFIRMED),
        (DONOR, 5, [DONOR, 2], [3, 4], StoreVerdict.DIFFERS),
        (DONOR, 5, [2, 3], [4], StoreVerdict.CONFIRMED),
        (UNKNOWN, 3, [], [], StoreVerdict.UNCONFIRMED),
        (UNKNOWN, 3, [2], [], StoreVerdict.UNCONFIRMED),
        (UNKNOWN, 3, [1, 2], [], StoreVerdict.CONFIRMED),
    ],
)
def test_the_verdict(origin, voters, equal, different, verdict):
    agreements = dict.fromkeys(equal, True) | dict.fromkeys(different, False)

    assert judge(origin, agreements, voter_count=voters) == verdict
