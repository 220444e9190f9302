"""A leader whose store is an unconfirmed copy lets another member bring a follower up to date, if one can."""

import pytest

from etcdkit.base.errors import EtcdError
from tests.support.faults.repairs import (
    FLAGS,
    UNCONFIRMED,
    accept_store,
    break_store,
    check_same_keys,
    diverge,
    old_store_of,
    put_keys,
    read_keys,
    read_metric,
    start_cluster,
    start_until,
)
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow

GOT_SNAPSHOT = "received and saved database snapshot"
HANDS_OVER = '"reason":"unconfirmed copy"'


@pytest.fixture
def cluster(tmp_path):
    with start_cluster(tmp_path) as cluster:
        put_keys(cluster, cluster.members[0], "key")
        check_same_keys(cluster, 25)
        yield cluster


def let_a_copy_lead(cluster):
    """The copy's log begins after the last entry of the third member, which stays stopped."""
    copy, donor, behind = cluster.members
    behind.stop()
    put_keys(cluster, copy, "later", 1)
    break_store(copy)
    start_until(copy, UNCONFIRMED)
    with cluster.client(copy) as at_copy, cluster.client(donor) as at_donor:

        def does_copy_lead():
            status = at_copy.maintenance.status()
            if status.leader != status.header.member_id:
                at_donor.maintenance.move_leader(status.header.member_id)
            return status.leader == status.header.member_id

        wait_until(does_copy_lead, ignoring=EtcdError)


@pytest.mark.parametrize("donor_flags", [[], ["--avoid-leadership"]], ids=["plain", "avoiding"])
def test_the_only_right_store_is_not_replaced_by_a_copy_of_a_diverged_one(cluster, donor_flags):
    copy, donor, right = cluster.members
    diverge(donor)
    donor.flags = [*FLAGS, *donor_flags]
    donor.start()
    let_a_copy_lead(cluster)

    right.start()

    assert read_keys(cluster, right)[b"key/0"][0] == b"value of key/0"
    wait_until(lambda: copy.count("differs from that of a peer"))
    assert old_store_of(copy).exists() and not right.count(GOT_SNAPSHOT)


def test_the_copy_is_sent_at_once_if_the_quorum_needs_the_follower(cluster):
    copy, donor, behind = cluster.members
    let_a_copy_lead(cluster)
    donor.stop()
    wait_until(lambda: copy.count("stepped down to follower"))

    behind.start()

    assert len(read_keys(cluster, behind)) == 26
    assert behind.count(GOT_SNAPSHOT) and not copy.count(HANDS_OVER)


def test_an_accepted_copy_does_not_hand_over(cluster):
    copy, _, behind = cluster.members
    let_a_copy_lead(cluster)
    accept_store(copy)
    wait_until(lambda: read_metric(copy, "etcdkit_self_repair_unconfirmed") == 0)

    behind.start()

    check_same_keys(cluster, 26)
    assert not copy.count(HANDS_OVER)
