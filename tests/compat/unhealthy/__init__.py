"""Compares a member of ours with one of upstream while both are in the same unhealthy state."""
