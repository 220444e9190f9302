"""The longer texts of etcdutl's help. etcdctl does not load them."""

from typing import Final

ROOT_DETAILS: Final = """\
etcdutl reads snapshots, and the data directories of etcdkit and of upstream etcd 3.5 to 3.7. If the
member has a --wal-dir, pass it to the commands that have that flag.

If a member has the store open, `defrag` waits, and other commands fail. With --timeout, `defrag`,
`hashkv` and `migrate` wait that long, and then exit with 2.

Commands refuse a directory that a start would refuse; only `snapshot restore` and `snapshot save` read
more. `defrag` and `migrate` change no keys, so they accept an intact store beside any WAL. These two
first upgrade the files of an old release. Commands that only read change nothing.

A copy of member/snap/db can stand for a snapshot in `snapshot status`, `hashkv`, and with
--skip-hash-check in `snapshot restore`. For that file in its data directory, a restore also reads the
WAL, and the other commands warn if the WAL has later requests.

If root runs a command on an existing directory, new files get that directory's owner. A rewritten db
keeps its owner, also behind a symbolic link."""

RESTORE_DETAILS: Final = """\
The source is a snapshot, a directory of archives, or the data directory of a stopped member.
Restore all members from one source, with one release, and with the same members, token and bump.
At the first start, a quorum of them agrees on a new cluster ID. Without --bump-revision, they also
raise the revision by the clock, so that a second restore repeats none. With --bump-revision of a
billion or more, a restore from a backup directory, or from a file in it, must land half a billion
above its highest revision.

Start the members only after all restores have succeeded. One without data can start empty, and
without authentication.

With only --data-dir, the members come from --initial-cluster of the first start:
  several members     It waits until all run with the same data, list and token. kubeadm gives each
                      host another list: make them equal, or restore one host and add the others.
  only this member    It serves alone. It refuses if a former peer runs that was restored in this
                      way, too, but cannot see one that is off.
  any, with --force-new-cluster   It serves alone.

From a directory of archives:
  Revisions have no times, so the running archiver records the current one at least every 10 s. --at
  takes the last record before your time, and warns of the revisions up to the next. It fails in a
  longer gap, and if a wrong clock may have named an archive: use --revision then. A clock error
  that is shorter than the time between two backups, or a past one in a copy without file times,
  can go unnoticed. With only full archives, --at warns, and takes the last one before the time.
  --history alone restores the end of that timeline.
  Users and roles come from a full archive. If they changed between it and your point, the restore
  fails and names the nearest points that work; --accept-loss restores your point with the older ones.
  A lease that ended before the archiver read its TTL gets the longest TTL recorded for its ID, or
  60 s. Incremental archives omit leases without keys if there are more than 1,000.

From a data directory, what survives depends on the damage:
  the WAL     The store, and later entries up to the first gap. The last second of writes can be
              missing, more on slow disks, and v2 writes since the last Raft snapshot.
  the store   Everything, if the WAL reaches back to the first start or to an older store.
              Otherwise the records that checksums or the WAL prove. The report lists the others;
              if such a key is written again, its version and create_revision can be wrong.
  both        Readable pages, and entries whose result is certain.

Requests after a gap are not applied, because the WAL also has rejected ones. --apply-uncertain may
execute a denied deletion or a failed comparison: use a second --data-dir, and compare the results.

Check the keys that an UNCERTAIN line names. Zeros may be binary data. In an old, imported or
restored store, a value may be called corrupt because a client repeated an older request in vain.
After "access control", check `etcdctl auth status`, the users and the roles."""

SAVE_DETAILS: Final = """It reads the directory as `snapshot restore` does, and prints the same report.
If the command is killed, delete <filename>.rescue.*."""

VERIFY_DETAILS: Final = """\
It reads every page and record, because a copy of a corrupt database can have a valid hash. Of a
directory, it checks all archives, and that each timeline is complete. A missing final archive is
noticed only until the next save. The exit code is 1 on failure."""

LS_DETAILS: Final = """\
For a directory, --long lists the files. An incremental archive has only the keys that changed: to
find a deleted key, search backwards to the last full one."""

GET_DETAILS: Final = """\
Secrets, ConfigMaps, Namespaces and Leases become manifests for `kubectl create -f -`, without
managedFields. Other kinds, and objects with unknown fields, are marked NOT A MANIFEST, and show
field numbers."""

USAGE_DETAILS: Final = """\
It is like `etcdctl usage`, but the columns OLD show what a compaction would remove. SHARE and the order
of the rows include this history. It needs room in TMPDIR, after a crash for a copy of the store."""

HASHKV_DETAILS: Final = """\
It is the hash of `etcdctl endpoint hashkv`. After a crash, the log is replayed into a copy of the store
in TMPDIR."""

INSPECT_DETAILS: Final = """\
It prints IDs, formats, the end of the log and the revision, also with -w json. It does not check a
start's flags. The exit code is 0 also if a start would be refused."""

EXPORT_DETAILS: Final = """\
The export has the keys with their history, leases, users, alarms, members and v2 keys. It is the same
member: never start it on both directories.

Use --force-new-cluster before the export, not after it. On the export of a killed member that has had
peers, upstream's flag can drop the writes of the last second. On upstream's own directory, that window
is its batch interval of 100 ms."""
