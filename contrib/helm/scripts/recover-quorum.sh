#!/usr/bin/env bash
# Rebuilds the cluster from the surviving volume with the newest log.
. "$(dirname "$0")/steps.sh"

[ $# = 0 ] || fail "usage: $0"
check_no_last_state
save_last_state etcd list_survivors
# Clients may have seen later revisions than the survivor, so this bumps the revision.
restore last-state
