#!/usr/bin/env bash
# Leader election: of many candidates one leads, and if it dies another one does. Type this in three terminals, with a
# name of its own in each, and stop the one that leads:
#
#   examples/elect.sh anna
#
# Everybody can ask who leads: curl http://127.0.0.1:2379/v2/keys/leader
set -u
leader=${ETCD:-http://127.0.0.1:2379}/v2/keys/leader
me=$1
ttl=${TTL:-10}

# Renew the key; return before it can be somebody else's.
lead() {
    local sent status
    while ((SECONDS - renewed <= ttl / 2)); do
        sleep 1
        sent=$SECONDS
        status=$(curl -s -m 1 -o /dev/null -w '%{http_code}' \
            -X PUT "$leader" -d refresh=true -d ttl="$ttl" -d prevValue="$me")
        case $status in
        200) renewed=$sent ;;
        4*) return ;; # the key has expired, or is somebody else's
        esac
    done
}

trap 'curl -s -o /dev/null -X DELETE "$leader?prevValue=$me"' EXIT
trap 'exit 130' INT # Without it, bash misses a Ctrl-C that comes just as a command ends.

while :; do
    renewed=$SECONDS
    answer=$(curl -si -X PUT "$leader" -d prevExist=false -d ttl="$ttl" -d value="$me")
    if [[ $answer == *'"action":"create"'* ]]; then
        echo "$me leads"
        lead
        echo "$me leads no more"
    else
        # Somebody else leads. Wait for the first change after that answer, and try again.
        index=$(sed -n 's/^x-etcd-index: \([0-9]*\).*/\1/Ip' <<<"$answer")
        curl -s -o /dev/null "$leader?wait=true&waitIndex=$((index + 1))" || sleep 1
    fi
done
