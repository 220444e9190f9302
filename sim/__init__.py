"""Deterministic simulator: a cluster on virtual time, network and disks (docs/internals/simulator.md)."""

# Imported first, so that `python -m sim` warns of a stale build.
import etcdkit  # noqa: F401
