"""For tests whose files belong to another user."""

import os

import pytest

USER = 54321
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change an owner")
