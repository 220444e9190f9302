"""Deterministic simulator: a cluster on virtual time, network and disks (see README.md)."""

# Imported first, so that `python -m sim` warns of a stale build.
import etcdkit  # noqa: F401
