"""etcdctl role."""

from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with

EMPTY = answer({"role": "r", "permissions": {"kv": {"read": [], "write": []}}})
FULL = answer({"role": "r", "permissions": {"kv": {"read": ["/a", "/b"], "write": ["/a"]}}})
MISSING = answer({"message": "auth: Role r does not exist."}, 404)
NOBODY = "http://127.0.0.1:1"


def test_a_role_is_added_once() -> None:
    with member_with(MISSING, answer({}, 201), EMPTY, answer({"roles": [{"role": "r"}]}), answer({})) as member:
        assert etcdctl2(member.url, "role", "add", "r").out == "Role r created\n"
        assert etcdctl2(member.url, "role", "add", "r") == Outcome(1, "", "Role r already exists\n")
        assert etcdctl2(member.url, "role", "list").out == "r\n"
        assert etcdctl2(member.url, "role", "remove", "r").out == "Role r removed\n"


def test_permissions() -> None:
    with member_with(EMPTY, FULL, FULL, FULL, FULL) as member:
        assert etcdctl2(member.url, "role", "grant", "r", "--path=/a", "--rw").out == "Role r updated\n"
        revoked = etcdctl2(member.url, "role", "revoke", "r", "--path=/a", "--write")
        assert revoked.out == "Role unchanged; already revokedRole r updated\n"
        assert etcdctl2(member.url, "role", "get", "r").out == "Role: r\nKV Read:\n\t/a\n\t/b\nKV Write:\n\t/a\n"
    assert member.requests[1].endswith('"grant":{"kv":{"read":["/a"],"write":["/a"]}}}')
    assert member.requests[3].endswith('"revoke":{"kv":{"read":null,"write":["/a"]}}}')


def test_wrong_arguments() -> None:
    one_kind = "Please specify exactly one of --read, --write or --readwrite\n"
    assert etcdctl2(NOBODY, "role", "grant", "r").err == "No path specified; please use `--path`\n"
    assert etcdctl2(NOBODY, "role", "grant", "r", "--path", "a").err == "Not canonical path; please use `--path=/a`\n"
    assert etcdctl2(NOBODY, "role", "grant", "r", "--path", "/a").err == one_kind
    assert etcdctl2(NOBODY, "role", "grant", "r", "--path", "/a", "--read", "--write").err == one_kind
    assert etcdctl2(NOBODY, "role", "get", "a", "b").err == "Please provide a role name\n"
