# The steps that the scripts in this folder share. They act in kubectl's current namespace.
#
#   ETCDKIT_RELEASE     the Helm release; default: etcd
#   ETCDKIT_FULLNAME    the name of its StatefulSet, if you have set fullnameOverride
#
# Never call a step before `||` or in an `if`: bash would then go on after a failure inside it.
set -e
scripts=$(dirname "${BASH_SOURCE[0]}")
chart=$scripts/..
release=${ETCDKIT_RELEASE:-etcd}
[[ $release == *etcd* ]] && name=$release || name=$release-etcd
name=${ETCDKIT_FULLNAME:-$name}

# A script sets this before each step, to say how to go on if that fails.
advice=
trap '[ $? = 0 ] || [ -z "$advice" ] || echo "$advice" >&2' EXIT

fail() {
  printf '%s\n' "$@" >&2
  exit 1
}

list_pods() {
  local replicas
  replicas=$(kubectl get "statefulset/$name" --output=jsonpath='{.spec.replicas}') || return
  seq -f "$name-%g" 0 $((replicas - 1))
}

list_survivors() {
  local pod
  for pod in $(list_pods); do
    kubectl exec "$pod" -- sh -c '[ ! -d /data/etcd/member/wal ] && [ ! -d /data/etcd/member/snap ] || echo $POD' || return
  done
}

# A restore needs all pods, so no member is stopped while one has no live node.
check_nodes() {
  local pod node placed
  for pod in $(list_pods); do
    kubectl wait "pod/$pod" --for=create --timeout=1m &&
      kubectl wait "pod/$pod" --for=jsonpath='{.spec.nodeName}' --timeout=1m ||
      fail "$pod has no node. Add one; or, if its volume is lost, delete the claim data-$pod and the pod"
  done
  placed=$(kubectl get pods --no-headers --output=custom-columns=:.metadata.name,:.spec.nodeName)
  echo "$placed" | grep "^$name-[0-9]* " | while read -r pod node; do
    if kubectl auth can-i watch nodes --all-namespaces --quiet; then
      kubectl wait "node/$node" --for=condition=Ready --timeout=10s
    else
      kubectl logs "$pod" --tail=0 --request-timeout=20s # needs its node, and a container that has started
    fi || fail "$node, the node of $pod, seems to be down. Start it, or make sure that it is off, and run:" \
      "  kubectl delete pvc data-$pod --wait=false  # only if the volume is lost, too" \
      "  kubectl delete pod $pod --force"
  done
}

# set_stopped true|false: replaces all pods. Stopped ones mount their volumes, but run no member.
set_stopped() {
  local pod pods ending tries=0 names='{.items[?(@.metadata.deletionTimestamp)].metadata.name}'
  [ "$1" = false ] || check_nodes
  helm upgrade "$release" "$chart" --reuse-values --set stopped="$1"
  kubectl delete pods -l "app=$name" --wait=false # its own wait can hang if a pod is replaced quickly
  until ending=$(kubectl get pods -l "app=$name" --output=jsonpath="$names") && [ -z "$ending" ]; do
    # Kubernetes takes about a minute to notice a dead node, so the first check can miss one.
    if [ $((tries += 1)) -gt 60 ]; then
      echo "not stopped: $ending" >&2
      check_nodes
      exit 1
    fi
    echo "waiting for $ending to stop"
    sleep 5
  done
  pods=$(list_pods)
  for pod in $pods; do
    kubectl wait "pod/$pod" --for=create --timeout=10m
    kubectl wait "pod/$pod" --for=jsonpath='{.status.phase}'=Running --timeout=10m
  done
}

# restore FILE [FLAG...]: replaces the data of all members. The old data stays in /data/before-restore-*.
restore() {
  local pod pods token file=$1
  token=restore-$(date +%s)
  shift
  ls -d "$file"
  advice="Correct the cause, and run: $scripts/restore.sh $file $*"
  set_stopped true
  pods=$(list_pods)
  for pod in $pods; do
    kubectl exec "$pod" -- sh -c 'rm -rf /data/backup.db /data/restore-*'
    kubectl cp "$file" "$pod:/data/backup.db"
    kubectl exec "$pod" -- env TOKEN="$token" sh -euc 'cd /data
      etcdutl snapshot restore backup.db --data-dir $TOKEN --name $POD --initial-advertise-peer-urls $PEER_URL \
        --initial-cluster $MEMBERS --initial-cluster-token $TOKEN "$@"
      [ ! -e etcd ] || mv etcd before-$TOKEN
      mv $TOKEN etcd; rm -r backup.db; sync .' restore "$@"
  done
  advice="All volumes are restored. Correct the cause, and run: $scripts/start.sh"
  set_stopped false
}

check_no_last_state() {
  [ ! -e last-state ] || fail "last-state exists: restore it with restore.sh, or move it away if it is outdated"
}

# save_last_state FOLDER LIST: stops all members, and downloads the state of the one with the newest log as last-state.
# FOLDER is the data directory below /data. LIST is the step that lists the pods to compare.
save_last_state() {
  local pod pods logs from=$1
  set_stopped true
  pods=$($2)
  [ -n "$pods" ] || fail "no pod has data: restore a backup"
  logs=$(for pod in $pods; do
    echo "$pod" $(kubectl exec "$pod" -- etcdutl inspect "/data/$from" | sed -En 's/^log (cluster id|last .*): //p')
  done)
  echo "$logs" | awk '{ print } NR == 1 { id = $2 "" } NF != 4 || $2 != id { exit 1 }' ||
    fail "this pod has no intact log, or that of another cluster. Choose a pod yourself, and run:" \
      "  kubectl cp POD:/data/$from last-state && $scripts/restore.sh last-state"
  pod=$(echo "$logs" | sort -k3,3n -k4,4n | tail -n 1 | cut -d ' ' -f 1)
  # With v2 keys, the whole directory is downloaded.
  if kubectl exec "$pod" -- etcdutl check v2store --data-dir "/data/$from"; then
    kubectl exec "$pod" -- env FROM="$from" sh -ec 'cd /data; etcdutl snapshot save --data-dir ${FROM:-etcd} backup.db'
    from=backup.db
  fi
  rm -rf last-state.part
  kubectl cp --retries=5 "$pod:/data/$from" last-state.part
  # If these pods are dropped, their volumes must not start the old cluster later.
  for pod in $(list_pods | tail -n +2); do
    kubectl exec "$pod" -- sh -c '[ ! -d /data/etcd ] || touch /data/etcd/maybe-replaced'
  done
  mv last-state.part last-state
}
