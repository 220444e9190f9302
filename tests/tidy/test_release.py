"""The files of a release agree: the changelog with the version, and the workflows with the Makefile."""

import re

import yaml

from etcdkit.base.version import RELEASE
from tools.compiled import REPOSITORY
from tools.gate_steps import STEPS


def test_the_changelog_has_one_section_with_the_steps_first() -> None:
    text = (REPOSITORY / "CHANGELOG.md").read_text()
    (title,) = re.findall(r"^## (.*)", text, re.MULTILINE)
    # A version that has only just been set has no recorded data yet.
    is_released = (REPOSITORY / f"tests/released/etcdkit-{RELEASE}.tar.xz").exists()

    assert title == RELEASE or (title == "Unreleased" and is_released)
    headings = re.findall(r"^### (.*)", text, re.MULTILINE)
    assert headings == [each for each in ("What you must do", "New", "Mended") if each in headings]


def test_the_workflows_name_targets_that_exist() -> None:
    targets = set(re.findall(r"^([\w-]+):", (REPOSITORY / "Makefile").read_text(), re.MULTILINE))
    targets |= {f"step ARGS={name}" for name in STEPS}
    named = set()
    for path in (REPOSITORY / ".github" / "workflows").iterdir():
        for job in yaml.safe_load(path.read_text())["jobs"].values():
            named.update(job.get("strategy", {}).get("matrix", {}).get("target", ()))
            for step in job["steps"]:
                named.update(" ".join(re.findall(r"\bmake ([\w -]+)", step.get("run", ""))).split())

    assert {"sim", "wheel-test"} <= named <= targets
