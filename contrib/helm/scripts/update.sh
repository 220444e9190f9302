#!/usr/bin/env bash
# Replaces the members' pods one at a time, and only while all are ready. It also works with contrib/kubernetes.
. "$(dirname "$0")/steps.sh"

[ $# = 0 ] || fail "usage: $0"
pods=$(kubectl get pods -l "app=$name" -o name)
[ -n "$pods" ] || fail "no pod has the label app=$name: check the namespace, and ETCDKIT_RELEASE"
advice="If a new pod does not become ready, correct its settings, delete it, and run this script again."
for pod in $pods; do
  kubectl wait pods -l "app=$name" --for=condition=Ready --timeout=10m
  # A pod that is being stopped still counts as ready, but not in the disruption budget.
  kubectl wait "pdb/$name" --for=jsonpath='{.status.disruptionsAllowed}'=1 --timeout=10m
  kubectl delete "$pod" --timeout=10m
  kubectl wait "$pod" --for=create --timeout=10m
done
kubectl wait pods -l "app=$name" --for=condition=Ready --timeout=10m
