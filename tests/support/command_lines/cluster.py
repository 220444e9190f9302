"""The command lines about members and maintenance that upstream's etcdctl and ours both run."""

from typing import Final

from tests.support.command_lines.comparing import lines

ARGUMENTS: Final = lines("""
    member
    member bogus
    member add --help
    member remove --help
    member update --help
    member promote --help
    member list --help
    member add
    member add a
    member add a b --peer-urls=http://127.0.0.1:1
    member add a --peer-urls=
    member add a --peer-urls=xx
    member add a --peer-urls=http://127.0.0.1:1,xx
    member add a --peer-urls=http://a
    member add a --peer-urls=http://a:1/path
    member add a --peer-urls=http://a:b
    member add a --peer-urls=ftp://a:1
    member add a --learner=maybe
    member remove
    member remove zz
    member remove 0x12
    member remove 1 2
    member remove 11112222333344445
    member update
    member update zz
    member update 12
    member update 12 --peer-urls=bogus
    member update 1 2 --peer-urls=http://a:1
    member promote
    member promote zz
""")

READS: Final = lines("""
    endpoint status
    endpoint status -w fields
    endpoint status -w table
    endpoint status --cluster
    endpoint status --cluster -w json
    endpoint hashkv
    endpoint hashkv --cluster
    endpoint hashkv --cluster -w table
    endpoint hashkv -w json
    endpoint hashkv -w fields
    endpoint health -w protobuf
    member list
    member list -w table
    get foo
    put foo bar
    defrag
    defrag --cluster
    alarm list
    move-leader 1234
    member remove 1234
    member update 1234 --peer-urls=http://127.0.0.1:1
    member promote 1234
    snapshot save x
""")

HEALTH: Final = lines("""
    endpoint health
    endpoint health --cluster
    endpoint health -w json
    endpoint health -w table
    endpoint health -w fields
""")

# Slow ones: each waits for its time to run out.
DEGRADED: Final = lines("""
    endpoint status
    endpoint status --cluster
    endpoint status -w json
    endpoint hashkv
    endpoint health
    endpoint health --cluster
    defrag
    get foo
    put foo bar
    member list
    move-leader 1234
""")

CHANGES: Final = lines("""
    member add new --peer-urls=PEERS
    member add new --peer-urls=PEERS --learner
    member add '' --peer-urls=PEERS --learner
    member add 'a "b"' --peer-urls=PEERS --learner
    member add new --peer-urls=PEERS --learner -w json
    member add new --peer-urls=PEERS --learner -w protobuf
    member add new --peer-urls=PEERS --learner -w fields
    member add new --peer-urls=PEERS --learner -w table
    member add new --peer-urls=PEERS --learner -w bogus
""")

# What is done to a learner that is not running.
TO_A_LEARNER: Final = lines("""
    member update NEW --peer-urls=http://127.0.0.1:4
    member update NEW --peer-urls=http://127.0.0.1:4,http://127.0.0.1:5 -w json
    member update NEW --peer-urls=http://127.0.0.1:4 -w fields
    member update NEW --peer-urls=http://127.0.0.1:4 -w table
    member update NEW --peer-urls=http://127.0.0.1:4 -w protobuf
    member update NEW --peer-urls=EXISTING
    member promote NEW
    member promote NEW -w json
    member promote NEW -w fields
    member promote NEW -w table
    member promote NEW -w protobuf
    member add more --peer-urls=http://127.0.0.1:6 --learner
    member add new --peer-urls=PEERS
    member list
    member list --hex -w json
    member remove NEW
    member remove NEW -w json
    member remove NEW -w fields
    member remove NEW -w table
    member remove NEW -w protobuf
""")

MOVES: Final = lines("""
    move-leader OTHER
    move-leader OTHER -w json
    move-leader OTHER -w fields
    move-leader OTHER -w table
    move-leader OTHER -w protobuf
""")
