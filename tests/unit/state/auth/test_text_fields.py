"""Names that are not UTF-8: refused as 3.7, unless an earlier version has stored them."""

import pytest

from etcdkit.base.behavior import V3_6, V3_7
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.state.auth import AuthStore
from etcdkit.state.request import proposal as kinds
from tests.support.storage.machine import open_machine


@pytest.mark.parametrize(
    ("add", "addition", "delete", "deletion"),
    [
        (
            kinds.AUTH_USER_ADD,
            pb.AuthUserAddRequest(name=b"\xff"),
            kinds.AUTH_USER_DELETE,
            pb.AuthUserDeleteRequest(name=b"\xff"),
        ),
        (
            kinds.AUTH_ROLE_ADD,
            pb.AuthRoleAddRequest(name=b"\xff"),
            kinds.AUTH_ROLE_DELETE,
            pb.AuthRoleDeleteRequest(role=b"\xff"),
        ),
    ],
)
def test_an_old_name_can_be_removed_but_not_added_again(tmp_path, add, addition, delete, deletion):
    with open_machine(tmp_path) as machine:
        older, newer = (AuthStore(machine.backend, behavior=behavior) for behavior in (V3_6, V3_7))
        older.check_proposal(addition)
        machine.apply(add, addition)

        newer.check_proposal(deletion)
        machine.apply(delete, deletion)

        with pytest.raises(EtcdError, match="invalid UTF-8"):
            newer.check_proposal(addition)
