"""The histories of a folder as text: for `snapshot ls FOLDER`, and for a restore that must ask which one is meant."""

from collections.abc import Iterator, Sequence

from etcdkit.admin.archive.folder import is_pending
from etcdkit.admin.archive.history import History, first_revision, last_revision
from etcdkit.admin.archive.lineage import list_lost_ends
from etcdkit.admin.archive.timeline import format_time


def describe_history(history: History, histories: Sequence[History]) -> str:
    """Return one line about one of the histories."""
    archives = history.archives
    full = sum(archive.is_full for archive in archives)
    return (
        f"history {history.number} ({'newest' if history is histories[-1] else 'ended'}): "
        f"revisions {first_revision(archives)} to {last_revision(archives)}, "
        f"saved {format_time(archives[0].time_ms)} to {format_time(archives[-1].time_ms)}, "
        f"{full} full and {len(archives) - full} incremental"
    )


def list_gaps(histories: Sequence[History]) -> Iterator[str]:
    """Yield a sentence for each place where files are missing. Retention may leave some before the first full one."""
    for history in histories:
        reached = 0
        for archive in history.archives:
            if reached and archive.base is not None and archive.base > reached:
                yield f"revisions {reached + 1} to {archive.base} are missing before {archive.path.name}"
            if reached or archive.is_full:
                reached = max(reached, archive.revision)
        if not reached:
            yield f"the full archive of timeline {history.number} is missing"
        yield from list_lost_ends(history.archives[0].path.parent, history, is_newest=history is histories[-1])


def list_folder(histories: Sequence[History], *, with_archives: bool) -> list[str]:
    """Return a line for each history, and optionally one for each of its archives."""
    lines = []
    for history in histories:
        lines.append(describe_history(history, histories))
        for archive in history.archives if with_archives else ():
            lines.append(f"  {archive.path.name}{' (waits for --after-save)' if is_pending(archive) else ''}")
    return lines
