"""A command under `etcdctl lock` inherits the same files and variables as under upstream's."""

import os
import subprocess

import pytest

from tests.support.harness import start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary


@pytest.fixture(scope="module")
def locked(tmp_path_factory):
    def run(etcdctl, script, variables, files=()):
        command = [etcdctl, f"--endpoints={member.endpoint}", "lock", "--ttl=600", "job", "--", "sh", "-c", script]
        variables = {"PATH": os.environ["PATH"], **variables}
        return subprocess.check_output(command, env=variables, pass_fds=files, text=True, timeout=PATIENCE_SECONDS)

    with start_etcd(tmp_path_factory.mktemp("member"), binary=reference_binary("etcd")) as member:
        yield run


@pytest.mark.slow
@pytest.mark.parametrize("variables", [{}, {"LC_CTYPE": "C", "ETCDCTL_API": "3"}, {"LC_CTYPE": "C.UTF-8"}])
def test_files_and_variables(locked, variables):
    script = "ls /dev/fd/; env | grep -v ETCD_LOCK_ | sort"
    programs = ours_binary("etcdctl"), reference_binary("etcdctl")
    with open(__file__) as file:
        ours, upstream = (locked(each, script, variables, [file.fileno()]) for each in programs)

        assert ours == upstream and str(file.fileno()) in ours.split()


def test_from_3_6_on_the_api_variable_is_inherited(locked):
    variables = {"ETCDCTL_API": "3", "ETCDCTL_BEHAVE_AS": "3.6"}

    assert locked(ours_binary("etcdctl"), "echo $ETCDCTL_API", variables) == "3\n"
