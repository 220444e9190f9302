"""Bugs that a test can plant in the simulated environment, to prove that the checks find them.

All are off in normal runs. Bugs inside the member and the store are planted by tests/sim/bugs.py, which replaces a
function by a wrong one.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Faults:
    skips_sync: bool = False  # reports a write as durable without a sync
    trusts_unsynced_log: bool = False  # starts from WAL records that a power cut can still take
    forgets_vote: bool = False  # forgets at a restart which candidate it voted for
    forgets_index: bool = False  # forgets at a restart what was applied: entries are applied twice
    acknowledges_early: bool = False  # a put is acknowledged when it is proposed


NO_FAULTS = Faults()
