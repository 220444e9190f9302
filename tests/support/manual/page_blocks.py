"""The blocks of all pages, and which of them test_other_pages.py types: those that no other test runs."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from tests.support.reference import REPOSITORY

RUN: Final = {"sh", "console", "python"}
SHOWN: Final = {"text", "ini", "json", "yaml", "promql"}

# Which test runs the blocks of a language in a page, or in one of its chapters.
ELSEWHERE: Final = {
    "sh README.md: A cluster": "e2e/manual/test_readme.py",
    "python README.md": "e2e/manual/test_readme.py",
    "console docs/start/tutorial.md": "e2e/manual/test_readme.py",
    "python docs/start/tutorial.md": "e2e/manual/test_readme.py",
    "console docs/deploy/security.md": "e2e/manual/test_operate_pages.py",
    "console docs/start/compatibility.md": "e2e/manual/test_operate_pages.py",
    "console docs/operate/monitoring.md": "e2e/manual/test_operate_pages.py",
    "console docs/operate/troubleshooting.md": "e2e/manual/test_operate_pages.py",
    "python docs/develop/python.md": "compat/client/test_python_client.py",
    "python docs/develop/recipes.md": "compat/client/test_python_client.py",
    "python docs/develop/web.md": "clients/test_web_servers.py",
    "python docs/develop/testing.md": "e2e/client/test_testing.py",
    "sh docs/develop/testing.md": "clients/test_testing_recipes.py",
    "sh docs/deploy/helm.md": "deploy/test_chart.py",
    "sh contrib/kubernetes/README.md": "deploy/test_chart.py",
    "sh contrib/README.md: From an older unit": "deploy/test_systemd.py",
    "sh docs/deploy/production.md": "e2e/manual/test_production.py",
    "sh docs/deploy/production.md: Upgrade": "deploy/test_systemd.py",
    "sh docs/deploy/production.md: From a package": "deploy/test_systemd.py",
    "sh docs/reference/flags.md": "e2e/manual/test_practice_restore.py",
    "sh docs/operate/recovery.md: Practising a restore": "e2e/manual/test_practice_restore.py",
    "sh docs/deploy/containers.md: One member": "deploy/test_podman.py",
    "sh docs/deploy/containers.md: Three members with Compose": "deploy/test_podman.py",
    "sh docs/deploy/two-sites.md": "e2e/manual/test_two_sites.py",
    "sh docs/operate/backup.md: Off-site backups": "deploy/test_offsite.py",
}
# Blocks that no test runs as they stand, by their beginning, and why.
NOT_RUN: Final = {
    "make run ": "compiles for minutes, as `make dev` does before all tests",
    "ETCDKIT_PURE=1 pip install . ": "compiles for minutes, as `make dev` does before all tests",
    "micromamba create ": "changes /opt; `make deploy-test` runs its members on such a Python",
    "podman build ": "needs a container engine; `make deploy-test` builds and runs the image with buildah",
    "   podman run --rm -v /var/lib": "the same; `make kubernetes` with --move-from exports and renames",
    "$ ETCDKIT_PURE=1 make dev": "builds this checkout anew, and runs all tests",
    "$ make power ": "needs the checkout and root, and runs for minutes; it is a step of the gate",
    "$ make robustness ": "needs the checkout and Go, and runs for minutes; it is a step of the gate",
    "$ make compare ": "needs the checkout, and runs for minutes; it is a step of the gate",
}


@dataclass(frozen=True)
class Block:
    """What stands between two lines with ```."""

    language: str
    page: str
    chapter: str
    text: str

    @property
    def place(self) -> str:
        return f"{self.language} {self.page}: {self.chapter}"


def read_blocks() -> Iterator[Block]:
    for pattern in ("*.md", "docs/**/*.md", "examples/**/*.md", "contrib/**/*.md", "tests/README.md"):
        for path in sorted(REPOSITORY.glob(pattern)):
            page, chapter = str(path.relative_to(REPOSITORY)), ""
            for found in re.finditer(r"^## (.*)$|^ *```(.*)\n((?s:.*?))^ *```$", path.read_text(), re.MULTILINE):
                if found[3] is None:
                    chapter = found[1]
                else:
                    yield Block(found[2], page, chapter, found[3])


def shell_blocks(page: str, chapter: str) -> list[str]:
    return [block.text for block in read_blocks() if block.place == f"sh {page}: {chapter}"]


def blocks_without_test() -> dict[str, list[Block]]:
    """Return those that test_other_pages.py types, by page."""
    pages: dict[str, list[Block]] = {}
    for block in read_blocks():
        is_elsewhere = block.place.startswith(tuple(ELSEWHERE)) or block.text.startswith(tuple(NOT_RUN))
        if block.language in RUN and not is_elsewhere:
            pages.setdefault(block.page, []).append(block)
    return pages
