"""Which full archive gives a revision its users and roles, and when none does."""

import pytest

from etcdkit.admin.archive.auth_plan import plan_with_auth
from etcdkit.admin.archive.auth_state import AuthReading, AuthState, encode_readings
from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import NotArchived
from etcdkit.storage.schema import meta
from etcdkit.storage.schema.revisions import encode_revision
from tests.unit.admin.archive.archives import auth_bucket, write_archive

A, B, C = AuthState(3, is_enabled=False), AuthState(3, is_enabled=True), AuthState(4, is_enabled=True)


class Folder(list):
    """Times are the revisions, unless they are given."""

    def __init__(self, path):
        self.path = path

    def full(self, revision, state, *, compacted=0, time_ms=None):
        others = {b"meta": [(meta.FINISHED_COMPACT_REVISION, encode_revision(compacted, 0))], **auth_bucket(*state)}
        return self._add(time_ms or revision, None, revision, others)

    def incremental(self, base, revision, readings):
        rows = [] if readings is None else [encode_readings(AuthReading(at, at, state) for at, state in readings)]
        return self._add(revision, base, revision, {b"meta": rows})

    def _add(self, time_ms, base, revision, others):
        self.append(Archive(time_ms, base, revision, write_archive(self.path / str(len(self)), [], others)))
        return self[-1]

    def plan(self, revision, time_ms=None, *, accept_loss=False):
        return plan_with_auth(self, revision, time_ms, accept_loss=accept_loss)


@pytest.fixture
def folder(tmp_path):
    return Folder(tmp_path)


def test_only_the_points_around_a_change_are_refused(folder):
    old = folder.full(100, A)
    new = folder.full(230, B)
    changes = folder.incremental(100, 300, [(180, A), (200, B), (300, B)])

    assert folder.plan(150) == folder.plan(180) == ([old, changes], "")
    assert folder.plan(200) == folder.plan(230) == ([new], "")
    assert folder.plan(300) == ([new, changes], "")
    with pytest.raises(NotArchived, match="--revision=180 or --revision=200. .* --accept-loss"):
        folder.plan(190)
    chain, doubt = folder.plan(190, accept_loss=True)
    assert chain == [old, changes] and "has changed" in doubt


@pytest.mark.parametrize(("state", "compacted"), [(C, 0), (B, 220)])
def test_a_state_that_no_full_archive_can_give_is_refused(folder, state, compacted):
    folder.full(100, A)
    folder.incremental(100, 220, [(180, A), (200, B), (220, B)])
    with pytest.raises(NotArchived, match=r"work: --revision=180\. "):
        folder.plan(210)

    folder.full(230, state, compacted=compacted)
    with pytest.raises(NotArchived, match="--revision=180 or --revision=230"):
        folder.plan(210)


def test_a_time_chooses_among_the_states_of_one_revision(folder):
    old = folder.full(100, A, time_ms=1000)
    new = folder.full(100, B, time_ms=2000)
    assert [folder.plan(100, time_ms) for time_ms in (1500, 2000, None)] == [([old], ""), ([new], ""), ([new], "")]


def test_a_change_after_the_last_write_is_reported(folder):
    old = folder.full(100, A, time_ms=1)
    folder.incremental(100, 100, [(100, B)])
    chain, doubt = folder.plan(100)
    assert chain == [old] and "changed while revision 100 was current" in doubt


def test_the_writes_after_the_last_reading_are_uncertain_until_the_next_one(folder):
    folder.full(100, A)
    folder.incremental(100, 200, [(180, A)])
    assert "may have been different" in folder.plan(200).doubt

    folder.incremental(200, 300, [(300, A)])
    assert not folder.plan(200).doubt


def test_archives_without_readings_are_never_refused(folder):
    old = folder.full(100, A)
    changes = folder.incremental(100, 200, None)
    folder.full(230, B)
    chain, doubt = folder.plan(150)
    assert chain == [old, changes] and "may have been different" in doubt


def test_a_damaged_archive_stops_no_other_restore(folder):
    folder.full(50, A).path.write_bytes(b"damaged")
    chain = [folder.full(100, A), folder.incremental(100, 200, [(200, A)])]
    assert folder.plan(150) == (chain, "")
