"""The command lines that upstream's etcdutl and ours both run."""

from typing import Final

M0: Final = "http://127.0.0.1:1"
THREE: Final = f"m0={M0},m1=http://127.0.0.1:2,m2=http://127.0.0.1:3,m2=http://127.0.0.1:4"


def lines(text: str) -> list[str]:
    return [line.strip() for line in text.strip().splitlines()]


WORDS: Final = lines("""
    version
    version x
    version -w json
    version -w bogus
    vers
    bogus
    snapsho
    snapshot
    snapshot bogus
    snapshot --help
    snapshot restore --help
    snapshot status --help
    snapshot save
    snapshot save x
    defrag
    defrag --help
    defrag --data-dir
    defrag --data-dir=x --bogus
    help snapshot
    help version
    help help
    __completeNoDesc snapshot re
    __completeNoDesc defrag -
    --version
    -x
    -w
    snapshot status
    snapshot status a b
    snapshot status /nonexistent
    snapshot status /nonexistent -w bogus
    snapshot restore --nosuch
    snapshot restore --data-dir=x
    snapshot restore a b --data-dir=x
    snapshot restore a --data-dir=x --skip-hash-check=maybe
""")

STATUS: Final = lines("""
    snapshot status saved.db
    snapshot status saved.db -w json
    snapshot status saved.db -w fields
    snapshot status saved.db -w table
    snapshot status saved.db -w protobuf
    snapshot status saved.db -w bogus
    snapshot status no-hash.db
    snapshot status data/member/snap/db -w json
    snapshot status short.db
    snapshot status tiny.db
    snapshot status empty.etcd
    snapshot status bad-hash.db
""")

RESTORES: Final = [
    "snapshot restore saved.db --data-dir=new",
    "snapshot restore saved.db --data-dir=empty.etcd",
    "snapshot restore saved.db --data-dir=new --wal-dir=wal",
    "snapshot restore saved.db --data-dir=a/b/c --wal-dir=w/a/l",
    "snapshot restore saved.db --data-dir=",
    "snapshot restore saved.db --data-dir=new/ -w bogus",
    "snapshot restore no-hash.db --data-dir=new --skip-hash-check",
    "snapshot restore saved.db --data-dir=new --skip-hash-check",
    "snapshot restore bad-hash.db --data-dir=new --skip-hash-check",
    f"snapshot restore saved.db --data-dir=new --name=m0 --initial-cluster={THREE} --initial-advertise-peer-urls={M0} "
    "--initial-cluster-token=token",
    f"snapshot restore saved.db --data-dir=new --name=m2 --initial-cluster={THREE} "
    "--initial-advertise-peer-urls=http://127.0.0.1:4,http://127.0.0.1:3",
]

REFUSED: Final = [
    "snapshot restore saved.db --data-dir=data",
    "snapshot restore saved.db --data-dir=short.db",
    "snapshot restore saved.db --data-dir=new --wal-dir=empty.etcd",
    "snapshot restore bad-hash.db --data-dir=new",
    "snapshot restore no-hash.db --data-dir=new",
    "snapshot restore nonexistent.db --data-dir=new",
    "snapshot restore saved.db --data-dir=/proc/x/y",
    "snapshot restore saved.db --data-dir=new --name=x",
    "snapshot restore saved.db --data-dir=new --initial-cluster=",
    "snapshot restore saved.db --data-dir=new --initial-cluster=default=x",
    "snapshot restore saved.db --data-dir=new --initial-cluster=default",
    "snapshot restore saved.db --data-dir=new --initial-advertise-peer-urls=x",
    "snapshot restore saved.db --data-dir=new --initial-advertise-peer-urls=",
    "snapshot restore saved.db --data-dir=new --initial-advertise-peer-urls=http://1.2.3.4:5",
    f"snapshot restore saved.db --data-dir=new --name=m2 --initial-cluster={THREE} --initial-advertise-peer-urls={M0}",
    f"snapshot restore saved.db --data-dir=new --initial-cluster=default={M0},x={M0} "
    f"--initial-advertise-peer-urls={M0}",
]

DEFRAGS: Final = lines("""
    defrag --data-dir=data
    defrag --data-dir=data/ extra
    defrag --data-dir=data -w json
""")
