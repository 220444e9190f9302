"""The commands of docs/deploy/statefulset.md that the tests of the chart use, too."""

from __future__ import annotations

import time

from tests.support.manual.page_blocks import shell_blocks

PAGE = "docs/deploy/statefulset.md"
(UPDATE,) = shell_blocks(PAGE, "Update")
(REPLACE_VOLUME,) = shell_blocks(PAGE, "A lost volume")


def update(cluster):
    began = time.monotonic()
    cluster.run_script(UPDATE)
    seconds = cluster.find_longest_stop(began)
    print(f"the longest stop of writes in this update: {seconds:.2f} s")
    cluster.check_writes()
    return seconds
