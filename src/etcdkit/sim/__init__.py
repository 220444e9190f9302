"""Deterministic simulator: a cluster on virtual time, network and disks (docs/internals/simulator.md)."""
