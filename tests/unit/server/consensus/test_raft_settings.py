"""What every member's raft is given: etcd's settings, and commits that travel with other things."""

import random

from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.consensus.raft_settings import make_raft_config


def test_members_have_the_settings_of_etcd() -> None:
    """raftConfig and embed.NewConfig of etcd 3.5."""
    config = make_raft_config(7, MemoryStorage(), random.Random(1), applied=3)

    assert (config.id, config.applied) == (7, 3)
    assert (config.election_tick, config.heartbeat_tick) == (10, 1)
    assert (config.max_size_per_message, config.max_inflight_messages) == (1 << 20, 512)
    assert config.check_quorum and config.pre_vote


def test_a_commit_index_alone_is_neither_written_nor_answered() -> None:
    config = make_raft_config(1, MemoryStorage(), random.Random(1), applied=0)

    assert not config.write_bare_commits and not config.answer_bare_commits
