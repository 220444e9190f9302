"""What a member does by itself about corrupt or lost files. Begin with start.py.

Limits
  * An embedded member does not record its crashes, so it does not repair corruption that crashes LMDB.
  * The WAL is complete for about the first 320 MB of writes; only then can it rebuild a store. A rebuild needs room for
    the largest size that the store has had, and the same --max-learners. A WAL from before 0.5 can rebuild a store only
    until its first Raft snapshot.
  * A copy of a peer's `db`, or an own one from before the newest Raft snapshot, is refused. Once it is moved away, the
    store is missing, and is repaired.
  * Nothing is repaired with --unsafe-no-fsync or --force-new-cluster.
  * With the gate SelfRepair off, a member is no donor either. --auto-join still replaces an empty member.
  * A finished download outlasts a kill, so only the download must fit into the time of a startup probe.
"""
