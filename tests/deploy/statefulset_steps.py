"""The commands of docs/deploy/helm.md that work with the chart and with contrib/kubernetes."""

import shlex
import time

from tests.support.manual.page_blocks import shell_blocks
from tests.support.reference import REPOSITORY

PAGE = "docs/deploy/helm.md"
UPGRADE, UPDATE = shell_blocks(PAGE, "Upgrade")
(REPLACE_VOLUME,) = shell_blocks(PAGE, "Lost volumes")


def update(cluster):
    began = time.monotonic()
    # With a timeout of 0, kubectl looks once: the script must have waited for its last pod, too.
    are_ready = "kubectl wait pods -l app=etcd --for=condition=Ready --timeout=0"
    cluster.run_script(f"cd {shlex.quote(str(REPOSITORY))}\n{UPDATE}\n{are_ready}")
    seconds = cluster.find_longest_stop(began)
    print(f"the longest stop of writes in this update: {seconds:.2f} s")
    cluster.check_writes()
    return seconds
