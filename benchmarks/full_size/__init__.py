"""Routine work on the store of a Kubernetes cluster, while pods are updated: `--only full`, or `--only full-restart`.

objects     the scales, and the loader
deployment  the member with the store, and a second one that joins it
steps       the work that is timed
usage       peak memory, peak disk space and CPU time during a step
scenario    the rows, and one round
tables      the tables for the manual
"""
