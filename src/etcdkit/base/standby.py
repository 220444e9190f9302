"""The standby: a learner at a second site that is meant to stay one (docs/deploy/two-sites.md).

The quorum checks of --strict-reconfig-check ignore it, even while it is down. With --cluster, `endpoint health` checks
that it follows; `endpoint hashkv` and `defrag` skip it, because a learner refuses both.

Only the voters can tell what it lacks. `doctor` finds one that is no longer a member by its endpoint, or by the voters'
--initial-cluster. If it votes among an odd number, or while a learner joins, it counts as an ordinary voter.
"""

from typing import Final

# It is known by its name, which needs no flag, also with upstream.
STANDBY_NAME: Final = "standby"
