#!/usr/bin/env bash
# Runs the storage tests of Kubernetes' API server against this checkout. The Makefile calls it. It needs Go and user
# namespaces.
#
#   tools/kubernetes_storage.sh [VERSION...]    3.5 is ours with that --behave-as, and 3.5.37 is upstream's program
#
# The tests are built unchanged from their Go module into build/kubernetes-storage. Only the etcd that they embed is
# replaced, by tests/kubernetes/embed. ONLY selects tests.
set -eu
cd "$(dirname "$0")/.."
root=$PWD
apiserver=0.37.4
folder=$root/build/kubernetes-storage
[ $# -gt 0 ] || set -- 3.5 3.7

build_suite() (
  command -v go >/dev/null || { echo "Go is missing: https://go.dev/dl" >&2; exit 1; }
  rm -rf "$folder/server"
  mkdir -p "$folder/server"
  cd "$folder"
  cp -r "$root/tests/kubernetes/embed" server
  printf 'module go.etcd.io/etcd/server/v3\n\ngo 1.27\n' >server/go.mod
  printf 'module storage\n\ngo 1.27\n' >go.mod
  go mod edit -require="k8s.io/apiserver@v$apiserver" -replace=go.etcd.io/etcd/server/v3=./server
  # Without optimisation it builds faster. The standard library is the one that build_etcd.sh has left in Go's cache.
  GOFLAGS=-mod=mod CGO_ENABLED=0 GOGC=${GOGC:-400} go test -c -vet=off -ldflags=-w \
    -gcflags='all=-N -l -dwarf=false' -gcflags=std=-dwarf=false \
    -o suite k8s.io/apiserver/pkg/storage/etcd3
)

# run_suite VERSION
run_suite() (
  export STORAGE_TEST_PYTHON=$root/.venv/bin/python STORAGE_TEST_ETCD
  export STORAGE_TEST_PROGRESS_FLAG=--watch-progress-notify-interval
  case $1 in
    *.*.*) tools/build_etcd.sh "$1" && STORAGE_TEST_ETCD=$root/.reference/$1/etcd ;;
    *) STORAGE_TEST_ETCD=$'etcd\n'--behave-as=$1 ;;
  esac
  [[ $1 != 3.5* ]] || STORAGE_TEST_PROGRESS_FLAG=--experimental-watch-progress-notify-interval
  # The tests look for free ports on all addresses, and leave members running if they panic. Namespaces contain both.
  unshare --user --map-root-user --net --pid --mount-proc --kill-child sh -c 'ip link set lo up && "$@"' sh \
    "$folder/suite" -test.v -test.timeout=30m -test.run="${ONLY:-.}" >"$folder/$1.log" 2>&1
)

echo "building the storage tests of k8s.io/apiserver $apiserver; their logs are in build/kubernetes-storage"
build_suite
status=0
for version in "$@"; do
  run_suite "$version" || status=1
  awk -v version="$version" '
    /^ *--- (FAIL|SKIP)/ { print }
    /^--- / { tests[$2]++ }
    /^ +--- / { subtests++ }
    END {
      printf "%s: %d passed, %d failed, with %d subtests\n", version, tests["PASS:"], tests["FAIL:"], subtests
      exit !tests["PASS:"]
    }' "$folder/$version.log" || status=1
done
exit $status
