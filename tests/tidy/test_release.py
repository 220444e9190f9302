"""The files of a release agree: the changelog with the version, and the workflows with the Makefile."""

from __future__ import annotations

import re

import yaml

from etcdkit.base.version import RELEASE
from tools.compiled import REPOSITORY


def test_the_changelog_has_this_release_and_security_and_data_fixes_first() -> None:
    sections = [text.strip().splitlines() for text in (REPOSITORY / "CHANGELOG.md").read_text().split("\n## ")[1:]]

    assert RELEASE in [lines[0] for lines in sections]
    order = ["Security fixes", "Data fixes", "Changed", "New", "Other fixes"]
    for lines in sections:
        headings = [line.removeprefix("### ") for line in lines if line.startswith("### ")]
        assert headings == sorted(headings, key=order.index)


def test_the_workflows_name_targets_that_exist() -> None:
    targets = set(re.findall(r"^([\w-]+):", (REPOSITORY / "Makefile").read_text(), re.MULTILINE))
    named = set()
    for path in (REPOSITORY / ".github" / "workflows").iterdir():
        for job in yaml.safe_load(path.read_text())["jobs"].values():
            named.update(job.get("strategy", {}).get("matrix", {}).get("target", ()))
            for step in job["steps"]:
                named.update(" ".join(re.findall(r"\bmake ([\w -]+)", step.get("run", ""))).split())

    assert {"sim", "wheel-test"} <= named <= targets
