"""Check for a truncated LMDB data file.

LMDB maps the file: reading a missing page at its end kills the process by SIGBUS.

    page 0 and 1   meta: the newer one names the last page and the root of the tree of free pages
    free pages     a page that one transaction allocated and freed again was never written

So the file may end before its last page, but only if all missing pages are free.
"""

from contextlib import closing
from pathlib import Path

from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.pages.page_file import PageFile, read_free_pages


def check_whole(path: Path) -> None:
    """Raise StorageError if needed pages at the end of the data file at `path` are missing."""
    size = path.stat().st_size
    with closing(PageFile(path)) as file:
        if file.roots:
            needed = (file.roots[0].last_page + 1) * file.page_bytes
            if size >= needed or _are_missing_pages_free(file):
                return
        elif size:
            return  # not an LMDB file: LMDB itself reports that
        else:
            needed = 1
    raise StoreDamaged(path, f"it is truncated to {size} bytes of {needed}")


def _are_missing_pages_free(file: PageFile) -> bool:
    newest = file.roots[0]
    free = read_free_pages(file, newest)
    return free is not None and all(page in free for page in range(file.count_pages(), newest.last_page + 1))
