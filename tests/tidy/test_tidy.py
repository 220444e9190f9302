"""Style as a test: what a reviewer would otherwise have to say again and again."""

import re
import subprocess
from collections import Counter
from pathlib import Path

from tests.tidy.survey import (
    FILE_LINES_MAX,
    FUNCTION_LINES_MAX,
    REPOSITORY,
    SOURCE,
    find_long_functions,
    measure_functions,
    name_of,
    source_files,
    tracked_files,
)

# Said in pieces, so that this file may be looked at, too.
UNFINISHED = re.compile(r"\b(" + "|".join(["TO" + "DO", "XX" + "X", "FIX" + "ME"]) + r")\b|\bNotImplemented" + "Error")


def test_no_file_is_longer_than_one_can_keep_in_mind() -> None:
    sizes = {name_of(path): len(path.read_text().splitlines()) for path in source_files()}
    too_long = {name: size for name, size in sizes.items() if size > FILE_LINES_MAX}

    assert not too_long, f"more than {FILE_LINES_MAX} lines: one noun per file, so find the second noun"


def test_no_function_is_longer_than_a_screen() -> None:
    too_long = find_long_functions()

    assert not too_long, f"more than {FUNCTION_LINES_MAX} lines of code: the parent branches, the leaves compute"


def test_a_class_name_means_one_thing() -> None:
    """The client is left out: it has its own side of etcd's nouns, such as `Lease`, with and without `await`."""
    files = [path for path in source_files() if not name_of(path).startswith("client/")]
    names = Counter(name for path in files for name in re.findall(r"^class ([A-Z]\w*)", path.read_text(), re.MULTILINE))

    assert not [name for name, count in names.items() if count > 1], "say in the name what is different"


def test_nothing_is_left_for_later() -> None:
    found = [
        f"{path.relative_to(REPOSITORY)}:{number}: {line.strip()}"
        for path in [*source_files(), *sorted(SOURCE.rglob("*.py[xid]")), *sorted(SOURCE.rglob("*.px[id]"))]
        if not path.name.endswith("_pb2.pyi")
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if UNFINISHED.search(line)
    ]

    assert not found, "an open question is an issue, and a decision belongs in docs/internals/design.md"


def test_git_marks_exactly_the_generated_code():
    code = [path for path in tracked_files() if path.is_relative_to(SOURCE) and path.suffix in (".py", ".pyi")]
    generated = {path for path in code if "do not edit" in path.read_text()[:200].lower()}
    marked = subprocess.check_output(["git", "ls-files", ":(attr:linguist-generated)"], cwd=REPOSITORY, text=True)

    assert generated and generated == {REPOSITORY / name for name in marked.splitlines()}


# Every machine has these: a checkout that lies directly in one says nothing by it.
COMMON_FOLDERS = {"/", "/tmp", "/var/tmp", "/opt", "/srv", "/usr/src", "/mnt"}


def machine_paths() -> re.Pattern[str]:
    """What only the machine at hand has: the folder around the checkout, the home, and homes of others."""
    here = {str(REPOSITORY), str(REPOSITORY.parent), str(Path.home())} - COMMON_FOLDERS
    names = "|".join(sorted(map(re.escape, here), reverse=True))
    return re.compile(rf"(?<![\w./-])(?:(?:{names})/|/(?:home|Users)/\w)")


def test_no_tracked_file_names_a_path_of_one_machine() -> None:
    pattern = machine_paths()
    found = [
        f"{path.relative_to(REPOSITORY)}:{number}: {line.strip()[:100]}"
        for path in tracked_files()
        for number, line in enumerate(path.read_bytes().decode(errors="replace").splitlines(), 1)
        if pattern.search(line)
    ]

    assert not found, "take it from the environment, or from the file's own place"


# -- the rulers themselves


def test_lines_of_code_are_counted_without_docstring_comments_and_blanks() -> None:
    text = '''
class Thing:
    def method(self) -> None:
        """A promise.

        And its reasons.
        """
        # why

        first = 1
        return None

    async def other(self) -> None:
        def inner() -> None:
            pass
'''
    assert dict(measure_functions(text)) == {"Thing.method": 3, "Thing.other": 3, "Thing.other.inner": 2}


def test_paths_of_machines_are_told_from_others() -> None:
    pattern = machine_paths()
    for path in (f"{REPOSITORY}/x", "/ho" + "me/alice/x", f"({Path.home()}/.cache"):
        assert pattern.search(path), path
    for text in ("https://example.org/home/x", "member/wal", "./home/x", "tmp_path / 'home'"):
        assert not pattern.search(text), text


def test_words_of_unfinished_work_are_told_from_others() -> None:
    assert UNFINISHED.search("# TO" + "DO: later") and UNFINISHED.search("raise NotImplemented" + "Error")
    assert not UNFINISHED.search("return NotImplemented") and not UNFINISHED.search("mktemp XX" + "XXXX")
