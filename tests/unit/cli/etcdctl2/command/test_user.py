"""etcdctl user."""

from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with

JIM = {"user": "jim", "roles": [{"role": "a"}, {"role": "b"}]}


def test_passwords_are_asked_for() -> None:
    with member_with(answer(JIM, 201), answer(JIM, 201), answer(JIM)) as member:
        assert etcdctl2(member.url, "user", "add", "jim", stdin="pw\n").out == "New password: \nUser jim created\n"
        assert etcdctl2(member.url, "user", "add", "jim:pw").out == "User jim created\n"
        assert etcdctl2(member.url, "user", "passwd", "jim", stdin="pw\n").out == "New password: \nPassword updated\n"
    assert member.requests == ['PUT /v2/auth/users/jim {"user":"jim","password":"pw","roles":null}'] * 2 + [
        'PUT /v2/auth/users/jim {"user":"jim","roles":null,"password":"pw"}'
    ]


def test_roles_are_given_one_by_one() -> None:
    with member_with(answer(JIM), answer({"users": [JIM]}), answer(JIM), answer(JIM)) as member:
        assert etcdctl2(member.url, "user", "grant", "jim", "--roles", "a", "--roles=b,c").out == "User jim updated\n"
        assert etcdctl2(member.url, "user", "list").out == "jim\n"
        assert etcdctl2(member.url, "user", "get", "jim").out == "User: jim\nRoles:   a b\n"
        assert etcdctl2(member.url, "user", "remove", "jim").out == "User jim removed\n"
    assert member.requests[0].endswith('"grant":["a","b,c"]}')


def test_wrong_arguments() -> None:
    nobody = "http://127.0.0.1:1"
    assert etcdctl2(nobody, "user", "revoke", "jim") == Outcome(1, "", "No roles specified; please use `--roles`\n")
    assert etcdctl2(nobody, "user", "get") == Outcome(1, "", "Please provide a username\n")
