"""Where settings come from, and what happens before a command."""

import pytest

from tests.unit.cli.etcdctl2.fake_member import answer, etcdctl2, member_with

FOUND = answer({"action": "get", "node": {"key": "/x", "value": "v"}})
NOBODY = "http://127.0.0.1:1"


@pytest.mark.parametrize("variable", ["ETCDCTL_ENDPOINTS", "ETCDCTL_ENDPOINT", "ETCDCTL_PEERS"])
def test_endpoints_may_come_from_three_variables(variable: str) -> None:
    with member_with(FOUND) as member:
        assert etcdctl2("", "get", "x", environment={variable: member.url}).out == "v\n"


def test_flags_win_over_variables_and_endpoints_over_the_rest() -> None:
    with member_with(FOUND) as member:
        given = {"ETCDCTL_ENDPOINT": NOBODY, "ETCDCTL_ENDPOINTS": NOBODY}
        assert etcdctl2(member.url, "--peers", NOBODY, "get", "x", environment=given).out == "v\n"


def test_the_password_is_asked_for_where_it_is_missing() -> None:
    with member_with(FOUND, FOUND) as member:
        assert etcdctl2(member.url, "-u", "root", "get", "x", stdin="a b \n").out == "Password: \nv\n"
        assert etcdctl2(member.url, "get", "x", environment={"ETCDCTL_USERNAME": "root:"}).code == 0
    assert "Basic cm9vdDphIGI=\r\n" in member.heads[0] and "Basic cm9vdDo=\r\n" in member.heads[1]


def test_members_are_asked_for_their_urls_first() -> None:
    with member_with(FOUND) as second:
        members = answer({"members": [{"id": "1", "clientURLs": [second.url]}]})
        with member_with(members, answer({"members": []}), answer(b"", 404), FOUND) as first:
            outcome = etcdctl2(first.url, "--debug", "get", "x", sync=True)
            assert outcome.out == "v\n"
            assert outcome.err.splitlines()[:3] == [
                f"start to sync cluster using endpoints({first.url})",
                f"cURL Command: curl -X GET {first.url}/v2/members",
                f"got endpoints({second.url}) after sync",
            ]
            unpublished = etcdctl2(first.url, "get", "x", sync=True)
            assert unpublished.code == 4
            assert unpublished.err.startswith("etcd cluster has no published client endpoints.\nTry '--no-sync' ")
            assert (
                etcdctl2(first.url, "get", "x", sync=True).out == "v\n"
            )  # no etcd of API 2, perhaps: that comes out later


def test_nobody_there_is_a_bad_connection() -> None:
    assert etcdctl2(NOBODY, "get", "x", sync=True).code == 2
    assert etcdctl2(NOBODY, "get", "x").code == 4


def test_wrong_settings_are_refused_before_anything_is_sent() -> None:
    assert etcdctl2("127.0.0.1:1", "get", "x").err == (
        'parse "127.0.0.1:1": first path segment in URL cannot contain colon\n'
    )
    missing = "KeyFile and CertFile must both be present[key: , cert: x]\n"
    assert etcdctl2(NOBODY, "--cert-file", "x", "get", "x").err == missing
    assert etcdctl2(NOBODY, "get", "x", environment={"ETCDCTL_CERT_FILE": "x"}).err == missing
