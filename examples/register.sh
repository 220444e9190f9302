#!/usr/bin/env bash
# Registration: a service is listed for as long as it lives. Type this beside the service:
#
#   examples/register.sh web1 127.0.0.1:8001
#
# The key lives for TTL seconds, and a heartbeat renews it. After a crash nobody does, and the key expires.
set -u
node=${ETCD:-http://127.0.0.1:2379}/v2/keys/services/$1
address=$2
ttl=${TTL:-10}

register() {
    curl -fsS -o /dev/null -X PUT "$node" -d ttl="$ttl" --data-urlencode "value=$address" &&
        echo "$address is registered"
}

# `refresh` changes only the time to live, so that it wakes no watcher. It fails if the key has expired.
heartbeat() {
    curl -fs -o /dev/null -X PUT "$node" -d ttl="$ttl" -d refresh=true --data-urlencode "prevValue=$address"
}

# At a normal end the service leaves at once.
trap 'curl -s -o /dev/null -G -X DELETE "$node" --data-urlencode "prevValue=$address"' EXIT
trap 'exit 130' INT # Without it, bash misses a Ctrl-C that comes just as a command ends.

while :; do
    heartbeat || register
    sleep $((ttl / 3 + 1))
done
