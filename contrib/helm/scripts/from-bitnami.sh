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
kubectl get "pvc/data-$name-0" >/dev/null ||
  fail "the data must be on the claim data-$name-0. Check ETCDKIT_RELEASE; without claims, restore a snapshot instead"
policy=$(kubectl get "statefulset/$name" --ignore-not-found \
  --output=jsonpath='{.spec.persistentVolumeClaimRetentionPolicy.whenDeleted}')
[ "$policy" != Delete ] ||
  fail "the claims would be deleted with the StatefulSet $name: set its persistentVolumeClaimRetentionPolicy to Retain"
# Bitnami's chart is often a subchart, and Helm can uninstall only the whole release.
old_chart=$(helm get metadata "$release" --output=yaml 2>/dev/null | sed -n 's/^chart: //p')
[[ $old_chart =~ ^(etcd|etcdkit)?$ ]] ||
  fail "the release $release is of the chart $old_chart, and would be uninstalled with all that it contains." \
    "Remove its etcd, but keep the claims. Then run this script with ETCDKIT_RELEASE=$name"
# Wrong values must fail while the old release still runs.
helm template "$release" "$chart" "${flags[@]}" >/dev/null
advice="The old data is unchanged. Correct the cause, and run this script again."
[ -z "$old_chart" ] || helm uninstall "$release" --cascade=foreground --wait
helm install "$release" "$chart" "${flags[@]}"
save_last_state data list_pods
restore last-state --bump-revision=0
