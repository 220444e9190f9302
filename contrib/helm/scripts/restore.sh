#!/usr/bin/env bash
# Replaces the data of all members with a backup. The flags go to `etcdutl snapshot restore`.
. "$(dirname "$0")/steps.sh"

[ $# -ge 1 ] || fail "usage: $0 FILE [FLAG...]"
restore "$@"
