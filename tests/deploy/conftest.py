"""These tests install packages and take minutes, so only `make deploy-test` collects them."""

import os

collect_ignore_glob = [] if os.environ.get("ETCDKIT_DEPLOY") else ["test_*.py"]
