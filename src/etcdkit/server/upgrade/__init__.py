"""The formats of earlier releases. `steps.upgrade` brings a data directory to the one that all other code knows.

Old members can share a cluster with ours during an upgrade. Until the last one is replaced:

    0.6.0 and earlier   Send `member promote` to the leader if you log in by certificate. Their dashboards need the
                        client URL of a member whose peer port serves no clients.
    before 0.5.1        They may elect no leader while syncs take longer than the election timeout.
    0.5.0               Their record of lost log entries does not name the log. It holds for any log of that member
                        ID, also after the upgrade.
    before 0.5.0        A cancelled Lock or Campaign call can take the lock from a repeated call with the same lease.
                        They send and get snapshots as bbolt, and are no donor of a self-repair.
    0.3.0 and earlier   They do not drain their connections, so requests can fail when one stops.
"""
