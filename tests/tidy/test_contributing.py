"""CONTRIBUTING.md says which steps of the gate each package needs."""

import re

from tools.compiled import REPOSITORY
from tools.gate_steps import STEPS


def test_no_package_and_no_step_of_the_gate_is_left_out():
    section = (REPOSITORY / "CONTRIBUTING.md").read_text().split("\n## Steps of the gate\n")[1].split("\n## ")[0]
    named = set(re.findall(r"`([^`]+)`", section))
    packages = {f"{path.parent.name}/" for path in REPOSITORY.glob("src/etcdkit/*/__init__.py")}

    assert packages and (packages | set(STEPS)) - named == set()
