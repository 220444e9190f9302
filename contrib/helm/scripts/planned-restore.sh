#!/usr/bin/env bash
# Changes values that need a restore, such as members=1 or tlsSecret=NAME. It keeps every write, with its revision.
. "$(dirname "$0")/steps.sh"

[ $# = 1 ] || fail "usage: $0 KEY=VALUE[,KEY=VALUE]"
check_no_last_state
# Wrong values must fail while the members still run.
helm upgrade "$release" "$chart" --reuse-values --set "$1" --set stopped=true --dry-run=server >/dev/null
advice="No data has changed. If the members are stopped, $scripts/start.sh starts them."
save_last_state etcd list_pods
advice="Correct the cause, and run:
  helm upgrade $release $chart --reuse-values --set $1
  $scripts/restore.sh last-state --bump-revision=0"
helm upgrade "$release" "$chart" --reuse-values --set "$1"
restore last-state --bump-revision=0
