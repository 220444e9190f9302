"""Restored members get one cluster ID only if clients would read the same at each."""

import pytest

from etcdkit.server.bootstrap.from_snapshot import write_database
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.server.bootstrap.restored_id import DigestedSource, with_restored_id
from etcdkit.server.bootstrap.revision_bump import RaisedSource
from etcdkit.state.v2store import V2Store
from etcdkit.storage.schema.revisions import encode_revision

URLS = {"a": ("http://a:1",), "b": ("http://b:1",)}
FIRST, SECOND = (encode_revision(2, 0), b"first"), (encode_revision(3, 0), b"second")


class Content:
    """Each bucket is a list of pages."""

    page_bytes = 4096

    def __init__(self, **buckets):
        self._buckets = {"key": [[FIRST, SECOND]], **buckets}
        self.passes = []

    def bucket_names(self):
        return [name.encode() for name in self._buckets]

    def iterate(self, bucket):
        self.passes.append(bucket)
        return iter(self._buckets.get(bucket.decode(), []))


def id_of(source, *, name="a", token="token", v2=()):
    v2store = V2Store()
    for path, value in v2:
        v2store.create(path, value)
    return with_restored_id(plan_new_cluster(URLS, name, token), source, v2store).cluster_id


@pytest.mark.parametrize(
    "other",
    [
        Content(key=[[FIRST]]),
        Content(key=[[FIRST, (SECOND[0], b"another history, at the same revision")]]),
        Content(lease=[[(b"7", b"60")]]),
        Content(alarm=[[(b"NOSPACE", b"")]]),
        Content(auth=[[(b"authEnabled", b"\x01")]]),
        Content(authUsers=[[(b"root", b"")]]),
        Content(authRoles=[[(b"root", b"")]]),
        Content(meta=[[(b"scheduledCompactRev", encode_revision(2, 0))]]),
    ],
)
def test_other_content_gives_another_id(other):
    assert id_of(other) != id_of(Content())


def test_the_bump_the_token_and_v2_keys_count():
    ids = [
        id_of(Content()),
        id_of(RaisedSource(Content(), 100)),
        id_of(RaisedSource(Content(), 200)),
        id_of(Content(), token="other"),
        id_of(Content(), v2=[("/1/key", "one")]),
        id_of(Content(), v2=[("/1/key", "two")]),
    ]

    assert len(set(ids)) == len(ids)


@pytest.mark.parametrize("copied", [[], ["alarm", "authUsers", "cluster", "key", "lease"], ["key"], ["lease", "key"]])
def test_the_id_is_that_of_every_release_whichever_buckets_are_copied(copied):
    content = Content(alarm=[[(b"NOSPACE", b"")]], authUsers=[[(b"root", b"x")]], lease=[[(b"7", b"60")]])
    v2store = V2Store()
    v2store.create("/1/key", "one")
    digested = DigestedSource(plan_new_cluster(URLS, "a", "token"), content, v2store)

    for name in copied:
        assert list(digested.iterate(name.encode())) == list(content.iterate(name.encode()))
    assert digested.finish().cluster_id == 0x2AA42E0221AC45FC


def test_the_copy_and_the_id_share_one_pass(tmp_path):
    content, planned = Content(), plan_new_cluster(URLS, "a", "token")
    digested = DigestedSource(planned, content, V2Store())

    write_database(digested, tmp_path / "db", planned)

    assert digested.finish().cluster_id == id_of(Content())
    assert content.passes.count(b"key") == 1


def test_pages_the_old_cluster_and_the_own_name_do_not_count():
    saved_elsewhere = Content(
        key=[[FIRST], [SECOND]], members=[[(b"1", b"{}")]], meta=[[(b"consistent_index", bytes(8))]]
    )

    assert id_of(saved_elsewhere, name="b") == id_of(Content())
