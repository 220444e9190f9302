"""The standby: a learner at a second site that is meant to stay one (docs/deploy/two-sites.md)."""

from typing import Final

# It is known by its name, which needs no flag, also with upstream.
STANDBY_NAME: Final = "standby"
