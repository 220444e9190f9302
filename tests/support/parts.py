"""A pytest plugin that selects tests by their markers: `--part` is `unit`, `quick` (`make test`) or `rest`.

Rules
  * The rest is the tests marked `slow`. Every other test is quick, so a new test runs in `make test`.
  * `unit` also leaves out those marked `medium`. It keeps all tests of a file that the command line names.
  * Without `--full`, the rest leaves out those marked `full`, and runs every third case of those marked `sample`.
  * The rest also takes the tests that the last quick run skipped, because more programs are set up for it.
  * `--beside-gate` leaves out the files that have their own step in the release gate.
  * A marker with `cases` holds only for the cases with these IDs.
  * Files with a marker start first, the lowest `order` before the others, so that no long file is left for the end.
  * Without `--part`, pytest runs what it is given.
"""

import re
import sys
from collections import Counter, defaultdict
from pathlib import Path

import pytest

from tools.gate_steps import STEPS

SKIPPED = "etcdkit/skipped"  # key in pytest's cache
FILES_SHOWN = 30
SAMPLE_STEP = 3
DEFAULT_ORDER = 100
FILES_OF_STEPS = {file for step in STEPS.values() for file in step.files.split()}
WHOLE_FILE_IS_SLOW = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.slow(\(order=\d+\))?[,\n]", re.MULTILINE)


def add_option(parser: pytest.Parser) -> None:
    parser.addoption("--part", choices=("unit", "quick", "rest"), help="only a part of the tests: see tests/README.md")
    parser.addoption("--full", action="store_true", help="with --part=rest: also what only the release gate runs")
    parser.addoption("--beside-gate", action="store_true", help="with --part: without the files of other gate steps")


def covers(entry: str, test: str) -> bool:
    """Return whether `entry`, a folder, file, function or single case, includes the test or path `test`."""
    return test.startswith(entry) and (test == entry or test.startswith(("/", "::", "["), len(entry)))


def is_marked(item: pytest.Item, name: str) -> bool:
    return any(
        "cases" not in mark.kwargs or item.callspec.id in mark.kwargs["cases"] for mark in item.iter_markers(name)
    )


def file_of(test: str) -> str:
    return test.partition("::")[0]


class Part:
    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._part = config.getoption("part")
        self._is_rest = self._part == "rest"
        self._is_short = self._is_rest and not config.getoption("full")
        self._skipped_before = config.cache.get(SKIPPED, []) if self._is_rest else []
        self._skipped = []
        self._seconds = Counter()  # by file

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """Do not import files that have no test of this part: each process would pay for it."""
        if not collection_path.match("test_*.py"):
            return None
        path = collection_path.relative_to(self._config.rootpath).as_posix()
        if path in FILES_OF_STEPS and self._config.getoption("beside_gate"):
            return True
        text = collection_path.read_text(encoding="utf-8")
        if not self._is_rest:
            return True if WHOLE_FILE_IS_SLOW.search(text) else None
        was_skipped = any(covers(file_of(entry), path) for entry in self._skipped_before)
        return None if was_skipped or "mark.slow" in text else True

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        chosen, others, cases = [], [], Counter()
        for item in items:
            function = item.nodeid.partition("[")[0]
            is_chosen = self._is_in_part(item) and not self._is_left_to_the_gate(item, cases[function])
            cases[function] += 1
            (chosen if is_chosen else others).append(item)
        self._config.hook.pytest_deselected(items=others)
        orders = self._order_files(items)
        items[:] = sorted(chosen, key=lambda item: orders[item.path])

    def _is_in_part(self, item: pytest.Item) -> bool:
        if self._is_rest:
            return is_marked(item, "slow") or any(covers(entry, item.nodeid) for entry in self._skipped_before)
        if self._part == "quick":
            return not is_marked(item, "slow")
        return file_of(item.nodeid) in self._config.args or not (is_marked(item, "slow") or is_marked(item, "medium"))

    def _is_left_to_the_gate(self, item: pytest.Item, case: int) -> bool:
        return self._is_short and (is_marked(item, "full") or (is_marked(item, "sample") and case % SAMPLE_STEP != 0))

    def _order_files(self, items: list[pytest.Item]) -> dict[Path, int]:
        orders = defaultdict(lambda: sys.maxsize)
        for item in items:
            for mark in item.iter_markers("slow" if self._is_rest else "medium"):
                orders[item.path] = min(orders[item.path], mark.kwargs.get("order", DEFAULT_ORDER))
        return orders

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self._skipped.append(report.nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[file_of(report.nodeid)] += report.duration
        if report.skipped:
            self._skipped.append(report.nodeid)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        terminalreporter.section(f"slowest files, of {self._seconds.total():.0f} s in all")
        for file, seconds in self._seconds.most_common(FILES_SHOWN):
            terminalreporter.line(f"{seconds:.1f}s {file}")

    def pytest_sessionfinish(self) -> None:
        # With xdist, only the controlling process has seen all reports.
        if self._part == "quick" and not hasattr(self._config, "workerinput"):
            self._config.cache.set(SKIPPED, sorted(set(self._skipped)))
