"""Commits a backend without an event loop."""

from etcdkit.storage.backend.backend import Backend


def commit_by_polling(backend: Backend, now: float = 0.0) -> None:
    """Drive the commit as an event loop would, until what was ended so far is on disk."""
    target = backend.consistent_index
    backend.commit_soon()
    while backend.committed_index != target:
        backend.poll(now)
