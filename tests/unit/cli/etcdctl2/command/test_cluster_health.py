"""etcdctl cluster-health."""

from tests.support.harness import free_port
from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with


def listed(*members: tuple[str, list[str]]) -> bytes:
    return answer({"members": [{"id": name, "clientURLs": urls} for name, urls in members]})


def test_the_first_url_that_answers_decides() -> None:
    dead = f"http://127.0.0.1:{free_port()}"
    with member_with(answer({"health": "true"}), answer({"health": False}, 503), answer(b"<html>")) as health:
        with member_with(
            listed(("a", [dead, health.url]), ("b", [health.url]), ("c", [health.url]), ("d", []))
        ) as first:
            outcome = etcdctl2(first.url, "cluster-health")
    refused = f'Get "{dead}/health": dial tcp {dead[7:]}: connect: connection refused'
    assert outcome == Outcome(
        5,
        f"failed to check the health of member a on {dead}: {refused}\n"
        f"member a is healthy: got healthy result from {health.url}\n"
        f"member b is unhealthy: got unhealthy result from {health.url}\n"
        f"failed to check the health of member c on {health.url}: "
        "invalid character '<' looking for beginning of value\n"
        f"member c is unreachable: [{health.url}] are all unreachable\n"
        "member d is unreachable: no available published client urls\n"
        "cluster is degraded\n",
    )


def test_the_exit_code_says_whether_all_are_healthy() -> None:
    with member_with(answer({"health": "true"})) as health, member_with(listed(("a", [health.url]))) as first:
        assert etcdctl2(first.url, "cluster-health").code == 0
    with member_with(listed(("a", []))) as first:
        assert etcdctl2(first.url, "cluster-health").out.endswith("cluster is unavailable\n")
    nobody = etcdctl2("http://127.0.0.1:1", "cluster-health")
    assert (nobody.code, nobody.out) == (4, "cluster may be unhealthy: failed to list members\n")
