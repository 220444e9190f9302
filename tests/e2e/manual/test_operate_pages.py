"""The dialogues on the pages for operators, typed literally.

Each page has a network of its own, so that its ports are free, and processes that end with its shell.
"""

from pathlib import Path

import pytest

from tests.e2e.manual.isolation import ALONE
from tests.support.harness import clean_environment
from tests.support.manual.console import read_dialogue, type_commands
from tests.support.ours import ours_binary
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=4)

PAGES = ("compatibility", "monitoring", "security", "troubleshooting")


@pytest.mark.parametrize("page", PAGES)
@pytest.mark.needs("namespaces", "curl", "openssl")
def test_the_dialogues_work_literally(page: str, tmp_path: Path) -> None:
    blocks = next(REPOSITORY.glob(f"docs/*/{page}.md")).read_text().split("```console\n")[1:]
    dialogue = [turn for block in blocks for turn in read_dialogue(block.partition("```")[0])]
    programs = tmp_path / "bin"
    programs.mkdir()
    for name in ("etcd", "etcdctl", "etcdutl"):
        (programs / name).symlink_to(ours_binary(name))
    (programs / "go-etcd").symlink_to(reference_binary("etcd"))
    environment = clean_environment()
    environment["PATH"] = f"{programs}:{environment['PATH']}"

    typed = [command for command, _ in dialogue]
    answers, errors = type_commands(typed, ALONE, tmp_path, environment, "ip link set lo up\n")

    for (command, expected), answer in zip(dialogue, answers, strict=True):
        assert answer.rstrip("\n") == expected.rstrip("\n"), f"{command}\n{errors}"
