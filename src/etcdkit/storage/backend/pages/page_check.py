"""Check of a store before LMDB opens it: LMDB ends the process when it meets a damaged page.

A page that is in use must not be listed as free: the next commit would overwrite it.

Only the heads of pages are checked. The member's start reads all records afterwards anyway, so the whole file is
prefetched: a disk reads it faster in order than tree by tree.
"""

from pathlib import Path
from typing import Final

from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.pages.page_file import (
    BRANCH,
    LEAF,
    NO_PAGE,
    PageFile,
    children_of,
    kind_of,
    nodes_of,
    read_free_pages,
)

# The disk's queue holds two of these. Other reads and syncs would wait for seconds behind a whole store.
WINDOW_BYTES: Final = 16 << 20


def check_pages(path: Path) -> None:
    """Raise StoreDamaged if a page of the store is damaged."""
    number = _find_damaged_page(path, path.stat().st_size)
    if number is not None:
        raise StoreDamaged(path, f"page {number} cannot be read")


def _find_damaged_page(path: Path, size: int) -> int | None:
    file = PageFile(path)
    try:
        if len(file.roots) < 2:
            return 0 if size else None
        root = file.roots[0].main_root
        if root == NO_PAGE:
            return None
        page = file.read_page(root)
        if kind_of(page) != LEAF:
            return root
        free = read_free_pages(file, file.roots[0])
        if free is None or root in free:
            return file.roots[0].free_root
        _load_all(file)
        databases = [node.value for node in nodes_of(file, page, set())[0] if node.is_database and node.value]
        for value in databases:
            damaged = _walk(file, int.from_bytes(value[40:48], "little"), free)
            if damaged is not None:
                return damaged
        return None
    finally:
        file.close()


def _load_all(file: PageFile) -> None:
    window = WINDOW_BYTES // file.page_bytes
    file.prefetch(0, window)
    for start in range(window, file.count_pages(), window):
        file.prefetch(start, window)
        file.read_kind(start - 1)  # waits for the window before


def _walk(file: PageFile, root: int, taken: set[int]) -> int | None:
    """Return a damaged page of a tree, or None. It must not lead to a page in `taken`, which gets its branches."""
    waiting = [] if root == NO_PAGE else [root]
    while waiting:
        number = waiting.pop()
        kind = 0 if number in taken else file.read_kind(number)
        if kind == BRANCH:
            taken.add(number)
            children = children_of(file.read_page(number))
            if children is None:
                return number
            for _, child in children:
                file.prefetch(child)  # the page cache may be smaller than the file
                waiting.append(child)
        elif kind != LEAF:
            return number
    return None
