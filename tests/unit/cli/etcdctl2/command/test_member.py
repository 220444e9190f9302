"""etcdctl member."""

from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with

ONE = {"id": "a1", "name": "one", "peerURLs": ["http://p:1", "http://q:1"], "clientURLs": ["http://c:1"]}
TWO = {"id": "b2", "name": "", "peerURLs": ["http://r:1"], "clientURLs": []}
BOTH = answer({"members": [ONE, TWO]})


def test_list_shows_who_leads_and_who_has_not_started() -> None:
    with member_with(BOTH, answer(ONE), BOTH, answer(b"", 503)) as member:
        assert etcdctl2(member.url, "member", "list").out == (
            "a1: name=one peerURLs=http://p:1,http://q:1 clientURLs=http://c:1 isLeader=true\n"
            "b2[unstarted]: peerURLs=http://r:1\n"
        )
        assert etcdctl2(member.url, "member", "list").err.startswith("Failed to get leader:  client: etcd cluster is")


def test_add_prints_how_to_start_the_member() -> None:
    with member_with(answer(TWO, 201), BOTH) as member:
        assert etcdctl2(member.url, "member", "add", "two", "http://r:1").out == (
            "Added member named two with ID b2 to cluster\n\n"
            'ETCD_NAME="two"\n'
            'ETCD_INITIAL_CLUSTER="one=http://p:1,one=http://q:1,two=http://r:1"\n'
            'ETCD_INITIAL_CLUSTER_STATE="existing"\n'
        )


def test_remove_wants_an_id() -> None:
    with member_with(BOTH, BOTH, answer(b"", 204)) as member:
        by_name = etcdctl2(member.url, "member", "remove", "one")
        assert by_name.code == 1
        assert "please use its ID, eg:\n\tetcdctl member remove a1\n" in by_name.err
        assert by_name.err.endswith("\n\nCouldn't find a member in the cluster with an ID of one.\n")
        assert etcdctl2(member.url, "member", "remove", "a1") == Outcome(0, "Removed member a1 from cluster\n")


def test_update_and_wrong_arguments() -> None:
    with member_with(answer(b"", 204)) as member:
        assert (
            etcdctl2(member.url, "member", "update", "a1", "http://p:1").out == "Updated member with ID a1 in cluster\n"
        )
        assert etcdctl2(member.url, "member", "add", "x").err == "Provide a name and a single member peerURL\n"
        assert etcdctl2(member.url, "member", "list", "x").err == "No arguments accepted\n"
