"""What is asked of a cluster before joining it. Against a real one: test_bootstrap_real.py."""

import asyncio
import json
from types import SimpleNamespace
from typing import Any

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.start.join import JoinRefused, _wait_for_founders, join
from etcdkit.embed.start.waiter import MustWait
from etcdkit.server.bootstrap.join_cluster import ExistingCluster
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_members
from etcdkit.transport.http1.fetch import fetch
from tests.unit.server.web import Page, serving_pages

OWN_URL = "http://127.0.0.1:1"
VERSION = Page('{"etcdserver":"3.5.1","etcdcluster":"3.5.0"}')


def record(member_id: int, *urls: str, name: str = "", client_urls: tuple[str, ...] = ()) -> dict[str, Any]:
    return {"id": member_id, "peerURLs": list(urls), "name": name, "clientURLs": list(client_urls)}


def ask_to_join(*records: dict[str, Any], cluster_id: str = "abc", body: str | None = None) -> ExistingCluster:
    """Join a cluster that tells of these members; {peer} in a URL is the one that answers."""

    async def run() -> ExistingCluster:
        pages = {"/version": VERSION, "/downgrade/enabled": Page("false")}
        async with serving_pages(pages) as web:
            text = json.dumps(records).replace("{peer}", web.url) if body is None else body
            pages["/members"] = Page(text, headers={"X-Etcd-Cluster-ID": cluster_id})
            members = plan_members({"peer": (web.url,), "own": (OWN_URL,)}, "t")
            return await join(members, "own", silent_logger(), fetch)

    return asyncio.run(run())


def test_ids_come_from_the_cluster() -> None:
    existing_cluster = ask_to_join(record(7, OWN_URL), record(5, "{peer}", name="p", client_urls=("http://c:1",)))

    assert (existing_cluster.member_id, existing_cluster.cluster_id) == (7, 0xABC)
    assert [(member.id, member.name) for member in existing_cluster.members] == [(5, "peer"), (7, "own")]
    assert [(member.id, member.name) for member in existing_cluster.remotes] == [(5, "p"), (7, "")]


@pytest.mark.parametrize(
    ("records", "text"),
    [
        ([record(5, "{peer}")], "member count is unequal"),
        ([record(5, "{peer}"), record(6, "http://x:1")], "no match found for existing member"),
        ([record(5, "{peer}"), record(6, "{peer}")], "member count is unequal"),
        ([], "cannot fetch cluster info from peer urls: failed to get raft cluster member"),
    ],
)
def test_another_cluster_than_was_described(records: list[dict[str, Any]], text: str) -> None:
    with pytest.raises(JoinRefused, match=text):
        ask_to_join(*records)


@pytest.mark.parametrize("body", ["", "{", "{}", "[1]", '[{"id":"x"}]', '[{"peerURLs":[]}]', "null", "[null]"])
def test_a_body_that_is_no_list_of_members(body: str) -> None:
    with pytest.raises(JoinRefused, match="cannot fetch cluster info from peer urls: could not retrieve"):
        ask_to_join(body=body)


@pytest.mark.parametrize("cluster_id", ["", "xyz"])
def test_a_cluster_without_an_id(cluster_id: str) -> None:
    with pytest.raises(JoinRefused, match="could not retrieve cluster information from the given URLs"):
        ask_to_join(record(7, OWN_URL), record(5, "{peer}"), cluster_id=cluster_id)


def test_the_text_shows_the_cluster_as_go_prints_it() -> None:
    with pytest.raises(JoinRefused) as caught:
        ask_to_join(record(10, "http://x:1", "http://w:1", name="n", client_urls=("http://c:1", "http://d:1")))
    assert str(caught.value) == (
        "error validating peerURLs {ClusterID:abc Members:[&{ID:a RaftAttributes:{PeerURLs:[http://x:1 http://w:1] "
        "IsLearner:false} Attributes:{Name:n ClientURLs:[http://c:1 http://d:1]}}] RemovedMemberIDs:[]}: "
        "member count is unequal"
    )


@pytest.mark.parametrize(
    ("cluster", "behave_as", "joined"),
    [
        ("3.6.0", "3.5", None),
        ("3.8.0", "auto", None),
        ("3.6.0", "auto", "3.6.0"),
        ("3.7.0", "auto", "3.7.0"),
        ("3.4.0", "auto", "3.5.0"),
        ("3.5.0", "auto", "3.5.0"),
        ("3.5.0", "3.6", "3.6.0"),
    ],
)
def test_a_cluster_of_another_version(cluster: str, behave_as: str, joined: str | None) -> None:
    async def run() -> ExistingCluster:
        versions = json.dumps({"etcdserver": "3.8.1", "etcdcluster": cluster})
        pages = {"/version": Page(versions), "/downgrade/enabled": Page("false")}
        async with serving_pages(pages) as web:
            body = json.dumps([record(7, OWN_URL), record(5, web.url)])
            pages["/members"] = Page(body, headers={"X-Etcd-Cluster-ID": "abc"})
            members = plan_members({"peer": (web.url,), "own": (OWN_URL,)}, "t")
            return await join(members, "own", silent_logger(), fetch, behave_as=behave_as)

    if joined is not None:
        assert asyncio.run(run()).version == joined
        return
    with pytest.raises(JoinRefused, match=r"^incompatible with current running cluster$"):
        asyncio.run(run())


def test_it_waits_for_founders_that_have_just_taken_the_id_of_the_flags() -> None:
    """They have had its answer before it could see them wait."""

    async def run() -> None:
        pages = {"/version": Page('{"etcdserver":"3.5.1","etcdcluster":"not_decided"}')}
        async with serving_pages(pages) as web:
            members = plan_members({"peer": (web.url,), "own": (OWN_URL,)}, "t")
            own = next(member for member in members if member.name == "own")
            planned = NewCluster(member_id=own.id, cluster_id=0xABC, members=members)
            pages["/members"] = Page(json.dumps([record(5, web.url)]), headers={"X-Etcd-Cluster-ID": "abc"})
            once = SimpleNamespace(repeat=lambda attempt, *_, **__: attempt())
            host = SimpleNamespace(ask=fetch, has_log=lambda: False, waiter=once)

            with pytest.raises(MustWait, match="it has no leader yet"):
                await _wait_for_founders(host, planned)
            pages["/version"] = VERSION
            await _wait_for_founders(host, planned)

    asyncio.run(run())
