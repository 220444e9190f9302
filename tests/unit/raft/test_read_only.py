"""The queue of reads that wait."""

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_READ_INDEX
from etcdkit.raft.read_only import PendingRead, ReadOnly


def read_at(context: bytes, index: int) -> PendingRead:
    return PendingRead(Message(MSG_READ_INDEX, entries=[Entry(data=context)]), context, index, set(), False)


def test_order_and_repetition() -> None:
    reads = ReadOnly()
    reads.add(read_at(b"a", 5))
    reads.add(read_at(b"b", 6))
    reads.add(read_at(b"a", 7))

    reads.check_invariants()
    assert reads.newest_context() == b"b"
    assert [read.witnesses for read in reads.acknowledge(1, b"a")] == [{1}]
    assert reads.acknowledge(2, b"unknown") == []
    both = reads.acknowledge(2, b"b")
    assert [(read.index, read.witnesses) for read in both] == [(5, {1, 2}), (6, {2})]
    for read in both:
        reads.remove(read)
    assert reads.newest_context() == b""
