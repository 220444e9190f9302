#!/usr/bin/env bash
# Replaces Bitnami's release with this chart, on the same claims. The flags go to `helm install`.
. "$(dirname "$0")/steps.sh"

[ $# -ge 1 ] || fail "usage: $0 --values FILE [FLAG...]"
flags=("$@" --set stopped=true,flags.initial-cluster-state=existing)
check_no_last_state
check_nodes
# After the move, the volumes still have Bitnami's data. A second run would go back to it.
app=$(kubectl get "statefulset/$name" --ignore-not-found --output=jsonpath='{.spec.selector.matchLabels.app}')
if [ "$app" = "$name" ] && ! helm get values "$release" | grep -x 'stopped: true' >/dev/null; then
  fail "the release $release already runs this chart"
fi
# Wrong values must fail while the old release still runs.
helm template "$release" "$chart" "${flags[@]}" >/dev/null
advice="The old data is unchanged. Correct the cause, and run this script again."
helm uninstall "$release" --cascade=foreground --wait --ignore-not-found
helm install "$release" "$chart" "${flags[@]}"
save_last_state data list_pods
restore last-state --bump-revision=0
