"""Which answers of the witnesses confirm a store."""

import json

import pytest

from etcdkit.embed.self_repair.survey import parse_status
from etcdkit.server.datadir.peers import HistoryHash, LocalMember, PeerFacts, Status, StoreVerdict, judge
from etcdkit.state.members import Member

DONOR, UNKNOWN, OWN = 1, 0, 9
HASH, OTHER_HASH = HistoryHash((0, 5), 1), HistoryHash((0, 5), 2)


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
        (OWN, 2, [], [1], StoreVerdict.DIFFERS),
        (OWN, 3, [], [1], StoreVerdict.UNCONFIRMED),
        (OWN, 3, [2], [1], StoreVerdict.CONFIRMED),
        (OWN, 3, [], [1, 2], StoreVerdict.DIFFERS),
        (UNKNOWN, 3, [], [], StoreVerdict.UNCONFIRMED),
        (UNKNOWN, 3, [2], [], StoreVerdict.UNCONFIRMED),
        (UNKNOWN, 3, [1, 2], [], StoreVerdict.CONFIRMED),
    ],
)
def test_the_verdict(origin, voters, equal, different, verdict):
    hashes = dict.fromkeys(equal, HASH) | dict.fromkeys(different, OTHER_HASH)
    members = [Member(id=each, peer_urls=()) for each in (OWN, *range(1, voters))]
    peers = [PeerFacts(member=each, lacks_self_repair=True, history=hashes.get(each.id)) for each in members[1:]]

    assert judge(LocalMember(cluster_id=1, member_id=OWN, members=members), origin, HASH, peers) == verdict


def test_the_status_of_other_releases():
    known = {"cluster_id": 1, "member_id": 2, "last_index": 3}

    assert parse_status(json.dumps(known | {"later": ["text"]}).encode()) == Status(**known)
    with pytest.raises(ValueError, match="version 2"):
        parse_status(json.dumps(known | {"version": 2}).encode())
    for body in (b"", b"[]", b"7", b'{"cluster_id": 1}', json.dumps(known | {"revision": "1"}).encode()):
        with pytest.raises(ValueError, match="not that of a member"):
            parse_status(body)
