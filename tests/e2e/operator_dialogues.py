"""Dialogues of etcd's installation guides: what is typed on the host etcd01, and what is shown.

`on HOST COMMAND` runs a command on another host. Each line is as a terminal has it, however long.
"""

# ruff: noqa: E501

from typing import Final

MEMBERS_OF_THE_CLUSTER: Final = """
$ export ETCDCTL_API=2
$ etcdctl member list
315fd62e577c4037: name=etcd03 peerURLs=http://192.168.10.7:2380 clientURLs=http://0.0.0.0:2379 isLeader=false
4c5d727d37966a87: name=etcd01 peerURLs=http://192.168.10.5:2380 clientURLs=http://0.0.0.0:2379 isLeader=true
f617da66fb9b90ad: name=etcd02 peerURLs=http://192.168.10.6:2380 clientURLs=http://0.0.0.0:2379 isLeader=false
$ etcdctl member list | grep -c isLeader=true
1
$ etcdctl cluster-health
member 315fd62e577c4037 is healthy: got healthy result from http://0.0.0.0:2379
member 4c5d727d37966a87 is healthy: got healthy result from http://0.0.0.0:2379
member f617da66fb9b90ad is healthy: got healthy result from http://0.0.0.0:2379
cluster is healthy
"""
KEYS_BY_CURL: Final = """
$ curl -s http://127.0.0.1:2379/v2/keys/message -X PUT -d value="Hello world"
{"action":"set","node":{"key":"/message","value":"Hello world","modifiedIndex":9,"createdIndex":9}}
$ curl -s http://127.0.0.1:2379/v2/keys/message
{"action":"get","node":{"key":"/message","value":"Hello world","modifiedIndex":9,"createdIndex":9}}
$ curl -s http://127.0.0.1:2379/v2/keys/message -X DELETE
{"action":"delete","node":{"key":"/message","modifiedIndex":10,"createdIndex":9},"prevNode":{"key":"/message","value":"Hello world","modifiedIndex":9,"createdIndex":9}}
$ curl -s http://127.0.0.1:2379/v2/keys/foo -X PUT -d value=bar -d ttl=5 | tee foo
{"action":"set","node":{"key":"/foo","value":"bar","expiration":"2016-05-25T08:12:30.1Z","ttl":5,"modifiedIndex":11,"createdIndex":11}}
$ NEXT=$(($(grep -o '[0-9]*}}$' foo | tr -d '}') + 1))
$ curl -s "http://127.0.0.1:2379/v2/keys/foo?wait=true&waitIndex=$NEXT" > expired &
$ curl -s http://127.0.0.1:2379/v2/keys/dir -X PUT -d dir=true
{"action":"set","node":{"key":"/dir","dir":true,"modifiedIndex":12,"createdIndex":12}}
$ curl -s "http://127.0.0.1:2379/v2/keys/dir?recursive=true"
{"action":"get","node":{"key":"/dir","dir":true,"modifiedIndex":12,"createdIndex":12}}
$ curl -s "http://127.0.0.1:2379/v2/keys/dir?dir=true" -X DELETE
{"action":"delete","node":{"key":"/dir","dir":true,"modifiedIndex":13,"createdIndex":12},"prevNode":{"key":"/dir","dir":true,"modifiedIndex":12,"createdIndex":12}}
$ curl http://127.0.0.1:2379/health 2>/dev/null
{"health":"true"}
"""
LOCK_QUEUE_AND_CHANGES: Final = """
$ KEYS=http://127.0.0.1:2379/v2/keys
$ (for n in 1 2 3 4 5; do curl -s "$KEYS/lock?prevExist=false" -X PUT -d value=$n >> tries & done; wait)
$ grep -c '"action":"create"' tries; grep -c 'Key already exists' tries
1
4
$ for job in first second third; do curl -s $KEYS/queue -X POST -d value=$job > /dev/null; done
$ curl -s "$KEYS/queue?recursive=true&sorted=true" | grep -o '"value":"[a-z]*"'
"value":"first"
"value":"second"
"value":"third"
$ curl -s "$KEYS/services?recursive=true&wait=true" > change &
$ until grep -qs '"key":"/services/web"' change; do curl -s $KEYS/services/web -X PUT -d value=10.0.0.1 > /dev/null; done
$ grep -o '"action":"[a-z]*"' change
"action":"set"
"""
KEYS_OF_API_2: Final = """
$ export ETCDCTL_API=2
$ etcdctl set /test/key "test kubernetes"
test kubernetes
$ on etcd02 etcdctl get /test/key
test kubernetes
$ etcdctl update /test/key "test kubernetes cluster"
test kubernetes cluster
$ etcdctl rm /test/key
PrevNode.Value: test kubernetes cluster
$ etcdctl get /test/key
Error:  100: Key not found (/test/key) [15]
$ echo $(etcdctl help | sed -n '/^COMMANDS/,/^GLOBAL/s/^   \\([a-z-]*\\).*/\\1/p')
backup cluster-health mk mkdir rm rmdir get ls set setdir update updatedir watch exec-watch member user role auth help
"""
KEYS_OF_API_3: Final = """
$ export ETCDCTL_API=3
$ etcdctl put /registry/pods/default/web ""; etcdctl put /registry/services/web ""
OK
OK
$ etcdctl get / --prefix --keys-only | grep pods
/registry/pods/default/web
$ etcdctl put /name "xin"; etcdctl get /name; etcdctl del /name
OK
/name
xin
1
$ etcdctl watch /data/name > events &
$ until [ -s events ]; do on etcd02 etcdctl put /data/name xin > /dev/null; done; head -3 events; kill $!
PUT
/data/name
xin
$ etcdctl defrag
Finished defragmenting etcd member[127.0.0.1:2379]
$ REV=$(etcdctl get /data/name --write-out=json | grep -o '"revision":[0-9]*' | cut -d: -f2)
$ etcdctl compact $REV | sed "s/ $REV$/ REV/"
compacted revision REV
"""
# The key of KEYS_BY_CURL that lives for five seconds.
FIVE_SECONDS_LATER: Final = """
$ wait; cat expired
{"action":"expire","node":{"key":"/foo","modifiedIndex":14,"createdIndex":11},"prevNode":{"key":"/foo","value":"bar","expiration":"2016-05-25T08:12:30.1Z","modifiedIndex":11,"createdIndex":11}}
"""
REMOVE_A_MEMBER: Final = """
$ export ETCDCTL_API=2
$ etcdctl set /kept value
value
$ ID=$(etcdctl member list | sed -n 's/: name=etcd02 .*//p')
$ until etcdctl member remove $ID > removed 2>&1; do sleep 0.2; done; cat removed
Removed member f617da66fb9b90ad from cluster
"""
ADD_A_MEMBER: Final = """
$ export ETCDCTL_API=2
$ until etcdctl member add etcd2 http://192.168.2.56:2380 > added 2>&1; do sleep 0.2; done; head -1 added
Added member named etcd2 with ID b7d510356ee2e68b to cluster
$ tail -3 added
ETCD_NAME="etcd2"
ETCD_INITIAL_CLUSTER="etcd03=http://192.168.10.7:2380,etcd01=http://192.168.10.5:2380,etcd2=http://192.168.2.56:2380"
ETCD_INITIAL_CLUSTER_STATE="existing"
"""
TLS: Final = """
$ export ETCDCTL_API=3
$ cd /etc/etcd; PEMS="--cacert=ca.pem --cert=etcd.pem --key=etcd-key.pem"
$ for ip in 192.168.10.5 192.168.10.6 192.168.10.7; do etcdctl --endpoints=https://$ip:2379 $PEMS endpoint health; done
https://192.168.10.5:2379 is healthy: successfully committed proposal: took = 7.51ms
https://192.168.10.6:2379 is healthy: successfully committed proposal: took = 8.12ms
https://192.168.10.7:2379 is healthy: successfully committed proposal: took = 7.93ms
$ etcdctl --endpoints=https://192.168.10.5:2379 $PEMS --write-out=table member list
+------------------+---------+--------+---------------------------+---------------------------+------------+
|        ID        | STATUS  |  NAME  |        PEER ADDRS         |       CLIENT ADDRS        | IS LEARNER |
+------------------+---------+--------+---------------------------+---------------------------+------------+
| 315fd62e577c4037 | started | etcd03 | https://192.168.10.7:2380 | https://192.168.10.7:2379 |      false |
| 4c5d727d37966a87 | started | etcd01 | https://192.168.10.5:2380 | https://192.168.10.5:2379 |      false |
| f617da66fb9b90ad | started | etcd02 | https://192.168.10.6:2380 | https://192.168.10.6:2379 |      false |
+------------------+---------+--------+---------------------------+---------------------------+------------+
$ etcdctl --endpoints=https://192.168.10.5:2379 $PEMS --write-out=table endpoint status
+---------------------------+------------------+---------+---------+-----------+------------+-----------+------------+--------------------+--------+
|         ENDPOINT          |        ID        | VERSION | DB SIZE | IS LEADER | IS LEARNER | RAFT TERM | RAFT INDEX | RAFT APPLIED INDEX | ERRORS |
+---------------------------+------------------+---------+---------+-----------+------------+-----------+------------+--------------------+--------+
| https://192.168.10.5:2379 | 4c5d727d37966a87 |  3.4.23 |   20 kB |     false |      false |         2 |          8 |                  8 |        |
+---------------------------+------------------+---------+---------+-----------+------------+-----------+------------+--------------------+--------+
$ etcdctl put /name kept
OK
$ mkdir -p /data/backup; etcdctl snapshot save /data/backup/etcd.db 2>/dev/null
Snapshot saved at /data/backup/etcd.db
"""
# On each host, as guides have it.
RESTORE: Final = """
$ rm -r /var/lib/etcd
$ ETCDCTL_API=3 etcdctl snapshot restore /data/etcd.db --data-dir=/var/lib/etcd >/dev/null 2>&1; echo $?
0
"""
RESTORED: Final = """
$ export ETCDCTL_API=3
$ for host in etcd01 etcd02 etcd03; do on $host etcdctl endpoint health; done
127.0.0.1:2379 is healthy: successfully committed proposal: took = 7.51ms
127.0.0.1:2379 is healthy: successfully committed proposal: took = 7.51ms
127.0.0.1:2379 is healthy: successfully committed proposal: took = 7.51ms
$ on etcd03 etcdctl get /name
/name
kept
"""
