"""Tries to add a member as a voter and as a learner."""

import time
from contextlib import suppress

import pytest

from etcdkit.base.errors import MemberNotFound, TooManyLearners
from etcdkit.base.ids import compute_member_id
from etcdkit.throwaway.ports import free_port


def try_both_roles(client):
    """Ask for a learner too many, and then for a voter. Return the ID; None if a new second began in between."""
    urls = [f"http://127.0.0.1:{free_port()}"]
    time.sleep(1 - time.time() % 1)
    first = int(time.time())
    with pytest.raises(TooManyLearners):
        client.cluster.member_add(urls, is_learner=True)
    member_id = client.cluster.member_add(urls).member.ID
    if member_id == compute_member_id(urls, "", first):
        return member_id
    for second in range(first, int(time.time()) + 1):  # a member with a higher limit has accepted the learner
        with suppress(MemberNotFound):
            client.cluster.member_remove(compute_member_id(urls, "", second))
    return None
