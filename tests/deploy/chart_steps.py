"""Steps and checks that the tests of the chart share."""

import json

import pytest

from tests.deploy.chart import PAGE
from tests.support.manual.page_blocks import shell_blocks

# A sync would turn to the advertised name, for which DNS can still have the address of a replaced pod.
V2 = ("exec", "etcd-0", "--", "env", "ETCDCTL_API=2", "etcdctl", "--no-sync", "--timeout=1m", "--total-timeout=1m")


def check_needs_password(release):
    with pytest.raises(AssertionError, match="user name is empty"):
        release.shell("kubectl exec etcd-0 -- etcdctl --dial-timeout=1m --command-timeout=1m get key 2>&1")


PLANNED_RESTORE, DELETE_CLAIMS = shell_blocks(PAGE, "Planned restore")
WITH_ERRORS = "exec 2>&1\n"


def read_json(release, *arguments):
    return json.loads(release.ctl(*arguments, "--write-out=json"))
