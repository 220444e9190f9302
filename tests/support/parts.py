"""A pytest plugin that selects tests by slow.txt: `--part` is `unit`, `quick` (`make test`) or `rest`.

Rules
  * The rest is the section [test-rest]. Every other test is quick, so a new test runs in `make test`.
  * `unit` also leaves out the section [test]. It keeps a listed file that the command line names.
  * Without `--full`, the rest leaves out the section [full], and runs every third case of the tests in [sample].
  * The rest also takes the tests that the last quick run skipped, because more programs are set up for it.
  * Listed files start first, in the order of slow.txt, so that no long file is left for the end.
  * Without `--part`, pytest runs what it is given.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

SKIPPED = "etcdkit/skipped"  # key in pytest's cache
FILES_SHOWN = 30
SAMPLE_STEP = 3


def add_option(parser: pytest.Parser) -> None:
    parser.addoption("--part", choices=("unit", "quick", "rest"), help="only a part of the tests: see tests/slow.txt")
    parser.addoption("--full", action="store_true", help="with --part=rest: also what only the release gate runs")


def read_slow(root: Path) -> dict[str, list[str]]:
    """Return the entries of each section."""
    sections: dict[str, list[str]] = {}
    for line in (root / "tests" / "slow.txt").read_text().splitlines():
        entry = line.partition("#")[0].strip()
        if entry.startswith("["):
            entries = sections.setdefault(entry.strip("[]"), [])
        elif entry:
            entries.append(entry)
    return sections


def covers(entry: str, test: str) -> bool:
    """Return whether `entry`, a folder, file, function or single case, includes the test or path `test`."""
    return test.startswith(entry) and (test == entry or test.startswith(("/", "::", "["), len(entry)))


class Part:
    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._part = config.getoption("part")
        self._is_rest = self._part == "rest"
        slow = read_slow(config.rootpath)
        # The rest runs these, and the other parts leave them out.
        self._listed = slow["test-rest"]
        if self._part == "unit":
            self._listed = [entry for entry in self._listed + slow["test"] if entry not in config.args]
        if self._is_rest:
            self._listed += config.cache.get(SKIPPED, [])
        self._files = [entry.partition("::")[0] for entry in (self._listed if self._is_rest else slow["test"])]
        is_short = self._is_rest and not config.getoption("full")
        self._full_only, self._sampled = (slow[name] if is_short else [] for name in ("full", "sample"))
        self._skipped = []
        self._seconds = Counter()  # by file

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """Do not import files that have no test of this part."""
        path = collection_path.relative_to(self._config.rootpath).as_posix()
        if self._is_rest:
            return None if any(covers(file, path) or covers(path, file) for file in self._files) else True
        return True if path in self._listed else None

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        chosen, others, cases = [], [], Counter()
        for item in items:
            is_listed = any(covers(entry, item.nodeid) for entry in self._listed)
            function = item.nodeid.partition("[")[0]
            left_out = self._full_only + (self._sampled if cases[function] % SAMPLE_STEP else [])
            cases[function] += 1
            is_left_out = any(covers(entry, item.nodeid) for entry in left_out)
            (chosen if is_listed == self._is_rest and not is_left_out else others).append(item)
        self._config.hook.pytest_deselected(items=others)
        items[:] = sorted(chosen, key=self._place_of_file)

    def _place_of_file(self, item: pytest.Item) -> int:
        return next((place for place, file in enumerate(self._files) if covers(file, item.nodeid)), len(self._files))

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self._skipped.append(report.nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid.partition("::")[0]] += report.duration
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
