"""Advice that more than one program prints."""

from typing import Final

# Ends the warning that a member has keys of the v2 API.
HOW_TO_SAVE: Final = "no snapshot has them. To save them: ETCDCTL_API=2 etcdctl backup"
