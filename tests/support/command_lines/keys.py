"""The command lines about keys, leases and watches that upstream's etcdctl and ours both run."""

from typing import Final

from tests.support.command_lines.comparing import Line, lines

TREE: Final = lines(r"""
    version
    version extra
    vers
    version -w json
    version -w fields
    version -w table
    version -w protobuf
    version -w bogus
    --version
    version --help
    -d x version
    bogus
    gett
    watchx
    delete
    status
    --endpoints get b
    --prefix get foo
    -- get foo
    get --help
    put --help
    del --help
    txn --help
    compaction --help
    alarm --help
    alarm list --help
    endpoint
    endpoint bogus
    endpoint health --help
    endpoint status --help
    endpoint hashkv --help
    endpoint --cluster
    move-leader --help
    watch --help
    lease
    lease bogus
    lease bogus x
    lease lst
    lease help
    lease -x
    lease bogus --bogus
    lease --once keep-alive 1
    lease gran
    lease grant --help
    lease keep-alive --help
    lease timetolive -h
    lock --help
    lock a sh -c true
    elect --help
    help get
    help lease grant
    help put bogus
    alarm -w json
    get a --rev=abc
    get a --rev
    get a --limit=99999999999999999999
    get a --nosuch
    get a --p
    get a -x
    get a -w
    get a -hw
    get a --=x
    get a ---x
    get a --prefix=xx
    get a --endpoints
    put x --lease
    put k -5
    lease grant -5
    -w
    --debug=xx version
    --hex=maybe version
    --dial-timeout=5 version
    --dial-timeout=xx version
    --dial-timeout=1.5.2s version
    --dial-timeout= version
    --command-timeout=1h2x version
    --command-timeout=1h2m3.5s version
    txn -i=maybe
    check
    check perf --help
    check datascale --help
    __completeNoDesc lease ""
    __completeNoDesc get --print-v
    __completeNoDesc get --prefix -
    __completeNoDesc -w json check p
    __completeNoDesc snapshot restore ""
""")

ARGUMENTS: Final = lines(r"""
    get
    get --prefix
    get a b --prefix
    get a b --from-key
    get a --prefix --from-key
    get a --keys-only --count-only
    get a --order=foo
    get a --sort-by=foo
    get a --consistency=x
    get a --consistency=L
    get a -w bogus
    put
    put a
    put a b --lease=zz
    put a b --lease=""
    put a b --lease=0x12
    put a b --lease=8000000000000000
    put a b --ignore-value
    del
    del a b c
    del a b --prefix
    del a --prefix --from-key
    txn x
    compaction
    compaction abc
    compaction 0x3
    compaction 1 2
    lease grant
    lease grant abc
    lease grant 1_0
    lease grant 1 2
    lease revoke
    lease revoke zz
    lease revoke FFFFFFFFFFFFFFFF
    lease timetolive
    lease timetolive zz
    lease keep-alive
    lease keep-alive zz
    alarm list x
    alarm disarm x
    move-leader
    move-leader zz
    move-leader 1 2
    check perf --load=S
    check perf --prefix=a
    check datascale --prefix=a
    make-mirror
    make-mirror a b
    make-mirror a --dest-cert=b
    make-mirror a --dest-prefix=b --no-dest-prefix
    lock
    lock a --ttl=x true
    elect
    elect a
    elect a b c
    elect a b -l
    elect a -w bogus
    snapshot save
    snapshot save a b
    snapshot save /nonexistent/dir/x
    snapshot status
    snapshot status /nonexistent
    snapshot status /etc/passwd
    watch
    watch a z --prefix
    watch -- echo x
    watch foo --
    get a --cert=
    get a --key=
    get a --cacert=
    get a --cacert=/nonexistent
    get a --cert=/nonexistent
    get a --key=/nonexistent
    get a --cert=/nonexistent --key=/nonexistent2
""") + [
    Line("get a", env={"ETCDCTL_API": "4"}),
    Line("watch foo", env={"ETCDCTL_WATCH_KEY": "foo"}),
    Line("watch foo z", env={"ETCDCTL_WATCH_RANGE_END": "fooz"}),
    Line("get a -w json", env={"ETCDCTL_WRITE_OUT": "json"}),
]

READS: Final = lines(r"""
    get foo
    get nope
    get foo bar baz
    get a c
    get fo ""
    get ""
    get "" --prefix --keys-only
    get "" --from-key --keys-only
    get b --from-key -w fields
    get a --prefix
    get a --prefix -w json
    get a --prefix -w fields
    get a --prefix -w protobuf
    get a --prefix -w table
    get a --prefix --hex
    get a --prefix --hex -w json
    get a --prefix --hex -w fields
    get a --prefix --print-value-only
    get a --prefix --print-value-only --hex
    get a --prefix --print-value-only -w json
    get a --prefix --keys-only -w json
    get a --prefix --count-only
    get a --prefix --count-only -w fields
    get a --prefix --count-only -w json
    get a --prefix --limit=1 -w json
    get a --prefix --limit 1 -w fields
    get a --prefix --order=descend
    get a --prefix --sort-by=modify --order=DESCEND
    get "" --prefix --sort-by=create --keys-only
    get "" --prefix --sort-by=key --order=ascend --keys-only
    get a --consistency=s -w json
    get a --rev=3 --prefix -w fields
    get a --rev=1000
    get a --rev=-1
    get a --rev=1
    get a --limit=0x10 -w json
    get a --limit=1_0 -w fields
    get a --prefix=T
    get a --prefix false
    get -- --prefix
    get a -wjson
    get a -w=json
    get -w json a
    -w json get a
    --hex get a
    --hex=false get a
    get a --hex --hex=false
    get nope -w json
    get nope -w fields
    get nope -w protobuf
    get \xff\xfe -w json
    get leased -w json
    get leased -w fields
    get a --command-timeout=0s
    get a --command-timeout=-1s
    get a --insecure-skip-tls-verify
    get a --user=root:pw
    get a --user=root --password=pw
    get a --user=
    get a --password=x
    member list
    member list -w json
    member list -w fields
    member list -w table
    member list -w protobuf
    member list --hex
    member list --hex -w json
    member list --hex -w fields
    member list x
    endpoint status
    endpoint status -w json
    endpoint status -w fields
    endpoint status -w table
    endpoint status -w protobuf
    endpoint status --cluster
    endpoint --cluster status
    endpoint health
    endpoint health -w json
    endpoint health -w fields
    endpoint health -w table
    endpoint health -w protobuf
    endpoint health --cluster
    endpoint hashkv
    endpoint hashkv -w json
    endpoint hashkv -w fields
    endpoint hashkv -w table
    endpoint hashkv -w protobuf
    endpoint hashkv --rev 4
    endpoint hashkv --rev 1000
    endpoint hashkv --cluster -w json
    alarm list
    alarm list -w json
    alarm list -w fields
    alarm list -w table
    alarm list -w protobuf
    alarm disarm -w json
    alarm disarm -w table
    alarm disarm -w protobuf
    alarm disarm
    lease list
    lease list -w json
    lease list -w fields
    lease list -w protobuf
    lease list -w table
    lease timetolive 123
    lease timetolive 123 -w json
    lease timetolive 123 -w fields
    lease timetolive -- -1
    lease revoke 123
    lease keep-alive 123
    lease keep-alive 123 -w json
    lease keep-alive 123 --once
    lease keep-alive 123 --once -w json
    lease grant 10000000000
    compaction 10000
    move-leader 8211f1d0f64f3269
    watch z a
    put "" v
    put a b --lease=123
    put nope --ignore-value
    put nope v --ignore-lease
    put --lease=1 --ignore-lease a b
    put a b -w bogus
""") + [
    Line("put k"),
    Line("put big", stdin=b"x" * (2 * 1024 * 1024 + 10)),
    Line("put big", stdin=b"x" * (1600 * 1024)),
    Line("get foo", env={"ETCDCTL_WRITE_OUT": "json"}),
    Line("get foo", env={"ETCDCTL_HEX": "true"}),
    Line("get foo", env={"ETCDCTL_HEX": "maybe", "ETCDCTL_COMMAND_TIMEOUT": "abc"}),
    Line("get foo", env={"ETCDCTL_BOGUS": "json", "ETCDCTLX": "1"}),
    Line("get foo", env={"ETCDCTL_HEX": "", "ETCDCTL_WATCH_KEY": "k"}),
    Line("get foo", env={"ETCDCTL_API": "3"}),
]

COMPARES: Final = [
    Line("txn", stdin=compare + b"\n\nget foo\n\nget a --keys-only\n\n")
    for compare in (
        b'mod("foo") > "0"',
        b'mod( "foo")\t<\t"1"',
        b"mod(`foo`) > `0`",
        b'c("foo") = "2"\ncreate("foo") != "3"\nm("foo") > "1"\nver("foo") > "0"\nversion("foo") = "1"',
        b'val("foo") = "bar"\nvalue("foo") < "a\\nb\\x41\\u00e9"',
        b'mod("fo\\x6f") > "1"',
        b"foo",
        b"mod foo > 1",
        b"mod(foo) > abc",
        b'mod("foo)',
        b'mod("foo" > 1',
        b'mod("foo" ) > "0"',
        b'mod("foo")>"0"',
        b'mod("foo") >"0"',
        b'mod("foo") > 0',
        b'mod("foo") > "1',
        b'mod("foo") > "abc"',
        b'mod("foo") ~ 1',
        b"mod('foo') > '1'",
        b' mod("foo")  =  1 ',
        b'MOD("foo") > "1"',
        b'l("foo") = "0"',
        b'mod("f(o)") > 1',
        b'mod("") > "0"',
        b"lease(foo) = zz",
    )
]

OPERATIONS: Final = [
    Line("txn", stdin=b"\n" + operation + b"\n\n\n")
    for operation in (
        b"bogus",
        b"get",
        b"help",
        b"watch a",
        b"put a",
        b"put a --prev-kv",
        b"put a b --lease=zz",
        b"del a b c",
        b"get a --prefix --from-key",
        b"get --prefix a b",
        b"get a --order=x",
        b"get a --consistency=q",
        b'get "a\\qb"',
        b'get "a\\x31"',
        b"get  a1 ",
        b'get "a1"b',
        b"put foo a\nput foo b",
        b"del a --prefix\nput ab c",
        b"get a --prefix\nget nope\nget foo --count-only\nget foo --print-value-only",
    )
]

TRANSACTIONS: Final = (
    COMPARES
    + OPERATIONS
    + [
        Line("txn", stdin=b"\n\n\n"),
        Line("txn", stdin=b"\r\nget foo\r\n\r\n\r\n"),
        Line("txn -i", stdin=b'mod("foo") > "0"\n\nget foo\n\nget a\n\n'),
        Line("txn --interactive", stdin=b"\nget foo\n\n\n\n"),
        Line("txn -w json", stdin=b"\nget foo\nget a --prefix --keys-only\nget nope\ndel nope --prev-kv\n\n\n"),
        Line("txn -w fields", stdin=b"\nget foo\nget a --prefix\nget nope\ndel nope --prev-kv\n\n\n"),
        Line("txn -w protobuf", stdin=b"\nget foo\nget a --prefix\nget nope\n\n\n"),
        Line("txn -w table", stdin=b"\nget foo\n\n\n"),
        Line("txn --hex", stdin=b"\nget foo\nget nope\n\n\n"),
        Line("txn -w json", stdin=b'val("foo") > "x"\n\n\n\n'),
    ]
)

INTERACTIVE_WATCHES: Final = [
    Line("watch -i", stdin=stdin)
    for stdin in (b"", b"\n", b"put \n", b"bogus\n", b"watch\n", b"progress x\n", b"watch foo --bogus\n")
] + [
    Line("watch -i", stdin=b"watch foo --rev=x\n"),
    Line("watch -i x", stdin=b"cancel 0\n"),
    Line("watch foo --rev=2 -w table"),  # refused once an event is there
]

DEAD: Final = lines("""
    get foo
    put a b
    del a
    endpoint health
    endpoint health --cluster
    endpoint status
    endpoint status -w json
    endpoint status -w table
    endpoint hashkv
    member list
    alarm list
    defrag
    lease grant 10
    lease revoke 12
    compaction 5
    move-leader 12
""")

WATCHES: Final = [
    (Line("watch foo --rev=2"), 3),
    (Line("watch a --prefix --rev=2 --hex"), 9),
    (Line("watch a --prefix --rev=2 --prev-kv"), 12),
    (Line("watch a --prefix --rev=2 -w json"), 1),
    (Line("watch a --prefix --rev=2 --prev-kv -w json"), 1),
    (Line("watch a --prefix --rev=2 --prev-kv -w fields"), 31),
    (Line("watch '' --prefix --rev=6 -w fields"), 18),
    # Upstream's ETCD_WATCH_REVISION is not that of the event.
    (Line("watch a c --rev=2 -- sh -c 'echo $0 $1; env | grep ETCD_ | grep -v REVISION | sort' x y"), 12 + 4 * 4),
    (Line("watch a z --rev=2 -- false"), 12),
    (Line("watch a z --rev=2 -- nonexistent-command with args"), 12),
    (Line("watch --rev=2", env={"ETCDCTL_WATCH_KEY": "a", "ETCDCTL_WATCH_RANGE_END": "b"}), 9),
]

DESCRIPTIONS: Final = lines("""
    snapshot status SNAPSHOT
    snapshot status SNAPSHOT -w json
    snapshot status SNAPSHOT -w fields
    snapshot status SNAPSHOT -w table
    snapshot status SNAPSHOT -w protobuf
""")

WRITES: Final = lines(r"""
    put foo bar
    put foo bar2 --prev-kv
    put foo bar3 --prev-kv -w json
    put foo bar4 --prev-kv -w fields
    put foo bar5 --prev-kv -w protobuf
    put foo b --hex --prev-kv
    put foo b --hex --prev-kv -w fields
    put -w table foo b
    put foo --ignore-value
    put foo -- -v
    put -- foo -w
    put \xff\xfe \xfd
    put k1 v1
    put k2 v2
    put k3 v3
    del k1
    del nope
    del k2 --prev-kv
    del k3 --prev-kv -w json
    put k1 v1
    put k2 v2
    del k --prefix --prev-kv -w fields
    put k1 v1
    del k1 --prev-kv -w protobuf
    put k1 v1
    del k1 --prev-kv --hex
    del k1 -w table
    put k1 v1
    del k0 k9
    lease grant 1000
    lease grant 1000 -w json
    lease grant 1000 -w fields
    lease grant 1000 -w table
    lease grant 1000 -w protobuf
    put leased v --lease=LEASE
    get leased -w fields
    put leased w --ignore-lease --prev-kv -w json
    lease timetolive LEASE
    lease timetolive LEASE --keys
    lease timetolive LEASE --keys -w json
    lease timetolive LEASE --keys -w fields
    lease timetolive LEASE --keys -w protobuf
    lease timetolive LEASE -w table
    lease keep-alive LEASE --once
    lease keep-alive LEASE --once -w json
    lease keep-alive LEASE --once -w fields
    lease keep-alive LEASE --once -w protobuf
    lease keep-alive LEASE --once -w table
    lease revoke LEASE
    lease timetolive LEASE
    lease grant 1000
    lease revoke LEASE -w json
    lease grant 1000
    lease revoke LEASE -w fields
    lease grant 1000
    lease revoke LEASE -w table
    lease grant 1000
    lease revoke LEASE -w protobuf
    get leased -w json
    compaction 5
    compaction 5
    compaction 6 --physical
    get foo --rev 3
    get foo --rev=8 -w json
    watch foo --rev=-1
    watch foo --rev=2
    watch foo --rev=2 -w json
    watch foo --rev=2 -w fields
    compact 7 -w json
    compaction 8 -w fields
    compaction 9 -w table
    compaction 10 -w protobuf
    endpoint hashkv -w json
    endpoint status
    endpoint status -w json
    defrag
    defrag x -w json
    defrag -w fields
    defrag -w table
    defrag -w protobuf
    defrag --cluster
    snapshot save SNAPSHOT
    snapshot save SNAPSHOT -w json
    snapshot save SNAPSHOT -w fields
    snapshot save SNAPSHOT -w table
    snapshot save SNAPSHOT -w protobuf
    snapshot save SNAPSHOT -w bogus
""") + [
    Line("put k", stdin=b"from standard input\n"),
    Line("get k"),
    Line("txn", stdin=b'mod("k") > "0"\n\nput k 1 --prev-kv\nget k\nput l "a b"\n\ndel k\n\n'),
    Line("txn", stdin=b'mod("k") < "0"\n\nput k 1\n\ndel k --prev-kv\ndel k --prefix\n\n'),
    Line("txn -w json", stdin=b"\nput k 1\nput m 2 --prev-kv\nget k\nget k --count-only\ndel l --prev-kv\n\n\n"),
    Line("txn -w fields", stdin=b"\nput k 1 --prev-kv\nget k\ndel m --prev-kv\n\n\n"),
    Line("txn -w protobuf", stdin=b"\nput k 1 --prev-kv\nget k\ndel m --prev-kv\n\n\n"),
    Line("txn --hex", stdin=b"\nput k 1 --prev-kv\nget k\ndel m --prev-kv\n\n\n"),
    Line("endpoint status -w fields"),
]
# These expire soon, which moves the Raft index: nothing that shows it may come after them.
EXPIRING: Final = [
    Line("lease grant 0"),
    Line("lease grant +5"),
    Line("lease grant -- -5"),
    Line("lock name -- sh -c 'echo $ETCD_LOCK_REV; exit 3'"),
]
