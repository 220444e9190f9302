"""etcdctl auth."""

from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with


def test_on_and_off() -> None:
    with member_with(answer(b""), answer({"message": "auth: already disabled"}, 409)) as member:
        assert etcdctl2(member.url, "auth", "enable") == Outcome(0, "Authentication Enabled\n")
        assert etcdctl2(member.url, "auth", "disable") == Outcome(1, "", "auth: already disabled\n")
        assert etcdctl2(member.url, "auth", "disable", "x") == Outcome(1, "", "No arguments accepted\n")
    assert member.requests == ["PUT /v2/auth/enable", "DELETE /v2/auth/enable"]
