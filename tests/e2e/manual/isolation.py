"""Runs a page's commands in a network of their own."""

# A network of its own, so that the pages' ports are free, and processes that end with their first.
ALONE = ("unshare", "--user", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "bash", "-c")
