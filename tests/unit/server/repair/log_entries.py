"""Entries that add a member, or change a v2 key."""

from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry
from etcdkit.state.members import Member
from etcdkit.state.v2store.requests import RequestV2


def add_member(index, member_id, *, is_learner=False):
    member = Member(id=member_id, peer_urls=(f"http://127.0.0.1:{member_id}",), is_learner=is_learner)
    kind = raft_pb2.ConfChangeAddLearnerNode if is_learner else raft_pb2.ConfChangeAddNode
    change = raft_pb2.ConfChange(type=kind, node_id=member_id, context=member.to_json().encode())
    return Entry(1, index, ENTRY_CONF_CHANGE, change.SerializeToString())


def v2(index, method, path, value=""):
    return Entry(1, index, data=RequestV2(method, path, value).encode(index))
