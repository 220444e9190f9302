"""Records that wait for a commit in their parts: the backend shows them like all others."""

import random
from contextlib import closing
from pathlib import Path

import pytest

from etcdkit.storage.backend.appended import FREED_PARTS
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.buffer import Table
from etcdkit.storage.backend.commit import _COMMITTING
from etcdkit.storage.schema.buckets import KEY, LEASE
from etcdkit.storage.schema.revisions import encode_revision
from tests.unit.storage.backend.committing import commit_by_polling

STEPS = 60


def make_parts(revision: int, count: int) -> list[Table]:
    """Return `count` parts of three records each."""
    return [{encode_revision(revision, 3 * part + at): b"%d" % at for at in range(3)} for part in range(count)]


def check_reads(backend: Backend, model: Table, rng: random.Random) -> None:
    """`model` has None for deleted records."""
    keys = [*model, encode_revision(STEPS + 1, 0)]
    values = [model.get(key) for key in keys]
    assert [backend.get(KEY, key) for key in keys] == values
    assert backend.get(LEASE, rng.choice(keys)) is None and backend.scan(LEASE, b"", None) == []
    items = [(key, value) for key, value in sorted(model.items()) if value is not None]
    if items:
        key, value = rng.choice(items)
        assert backend.get_records([key]) == [value]
    start, end, limit = rng.choice(keys), rng.choice([None, rng.choice(keys)]), rng.randrange(8)
    between = [item for item in items if start <= item[0] and (end is None or item[0] < end)]
    assert backend.scan(KEY, start, end, limit) == between[: limit or None]
    with closing(backend.open_view()) as view:
        assert [item for chunk in view.iterate(KEY) for item in chunk] == items


@pytest.mark.parametrize("seed", range(10))
def test_reads_and_commits_agree_with_a_dict(tmp_path: Path, seed: int) -> None:
    rng = random.Random(seed)
    model: Table = {}
    with closing(Backend.open(tmp_path)) as backend:
        for revision in range(1, STEPS):
            step = rng.choice(["append", "append", "put", "delete", "delete", "freeze", "commit"])
            if step == "append":
                parts = make_parts(revision, rng.randint(1, 3))
                backend.append_records(parts, 0)
                model.update(item for part in parts for item in part.items())
            elif step == "put":
                model[encode_revision(revision, 0)] = b"put"
                backend.put(KEY, encode_revision(revision, 0), b"put")
            elif step == "delete" and model:
                key = rng.choice(list(model)[-10:])
                model[key] = None
                backend.delete(KEY, key)
            backend.end_entry(revision, 1)
            if step == "freeze":
                backend.commit_soon()
                backend.poll(0.0)
            elif step == "commit":
                backend.flush()
            check_reads(backend, model, rng)
    with closing(Backend.open(tmp_path)) as backend:
        check_reads(backend, model, rng)


def test_a_view_keeps_them_after_the_commit(tmp_path: Path) -> None:
    with closing(Backend.open(tmp_path)) as backend:
        backend.append_records(make_parts(1, 2), 0)
        backend.end_entry(1, 1)
        with closing(backend.open_view()) as view:
            backend.flush()
            backend.poll(0.0)
            backend.append_records(make_parts(2, 2), 0)
            assert sum(map(len, view.iterate(KEY))) == 6


def test_a_view_at_the_end_of_a_commit_has_them_once(tmp_path: Path) -> None:
    with closing(Backend.open(tmp_path)) as backend:
        backend.append_records(make_parts(1, 2), 0)
        backend.end_entry(1, 1)
        backend.commit_soon()
        while backend._committer._commit is None or backend._committer._commit._stage != _COMMITTING:
            backend.poll(0.0)
        backend._worker.wait()

        with closing(backend.open_view()) as view:
            assert sum(map(len, view.iterate(KEY))) == 6


def test_they_are_not_copied_and_are_freed_over_several_turns(tmp_path: Path) -> None:
    with closing(Backend.open(tmp_path)) as backend:
        backend.append_records(make_parts(1, 3 * FREED_PARTS), 0)
        backend.end_entry(1, 1)
        assert not backend._live[KEY]
        commit_by_polling(backend)

        turns = 1
        while backend.has_work():
            backend.poll(0.0)
            turns += 1
        assert turns == 3
