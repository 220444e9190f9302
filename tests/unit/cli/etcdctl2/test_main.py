"""How a command line of API 2 finds its command, its help or its error."""

import subprocess

import pytest

from etcdkit.base.version import VERSION
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, etcdctl2, member_with

NOBODY = "http://127.0.0.1:1"


def test_the_variable_chooses_the_api() -> None:
    def version(**environment: str) -> str:
        command = [str(ours_binary("etcdctl")), "--version"]
        return subprocess.run(command, env=clean_environment(environment), capture_output=True, text=True).stdout

    assert version(ETCDCTL_API="2") == f"etcdctl version: {VERSION}\nAPI version: 2\n"
    assert "API version: 2" not in version(ETCDCTL_API="3")


def test_a_command_of_api_2_is_explained_to_users_of_api_3() -> None:
    command = [str(ours_binary("etcdctl")), "mkdir", "x"]
    done = subprocess.run(command, env=clean_environment(), capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.startswith('Error: unknown command "mkdir" for "etcdctl"\n')
    assert done.stderr.endswith("\n'mkdir' is a command of API 2: ETCDCTL_API=2 etcdctl mkdir\n")


@pytest.mark.parametrize("line", ["", "help", "-h", "h", "--help get x"])
def test_help_lists_the_commands(line: str) -> None:
    outcome = etcdctl2(NOBODY, *line.split())
    assert (outcome.code, outcome.err) == (0, "")
    assert "\n   exec-watch      " in outcome.out and "\n   help, h         " in outcome.out


@pytest.mark.parametrize("line", ["nosuch", "se x", "help nosuch", "member nosuch", "member help nosuch"])
def test_unknown_names_are_no_topics(line: str) -> None:
    name = "se" if line == "se x" else "nosuch"
    assert etcdctl2(NOBODY, *line.split()) == Outcome(3, "", f"No help topic for '{name}'\n")


@pytest.mark.parametrize(
    ("line", "head"),
    [
        ("get --nosuch", "Incorrect Usage: flag provided but not defined: -nosuch\n\nNAME:\n   etcdctl get - "),
        ("member -x", "Incorrect Usage. flag provided but not defined: -x\n\nNAME:\n   etcdctl member - "),
        ("member list -x", "Incorrect Usage: flag provided but not defined: -x\n\nNAME:\n   etcdctl member list - "),
        ("-o json --output=json", "Cannot use two forms of the same flag: o output\nNAME:\n   etcdctl - "),
    ],
)
def test_wrong_flags_are_named_twice_with_the_help_between(line: str, head: str) -> None:
    outcome = etcdctl2(NOBODY, *line.split())
    assert outcome.code == 1
    assert outcome.out.startswith(head)
    assert outcome.err.strip() in head


def test_failures_of_groups_have_no_prefix() -> None:
    missing = answer(b"404 page not found\n", 404)
    with member_with(missing, missing) as member:
        assert etcdctl2(member.url, "user", "list") == Outcome(1, "", "invalid character 'p' after top-level value\n")
        assert etcdctl2(member.url, "get", "x").err.startswith("Error:  client: response is invalid json.")
