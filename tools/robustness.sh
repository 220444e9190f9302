#!/usr/bin/env bash
# Runs etcd's own robustness suite against this checkout. The Makefile calls it. It needs Go and user namespaces.
#
# The suite injects faults under load, and checks the history against its model of etcd. It is built from its Go module
# into .reference/robustness. COUNT (default 2) repeats each scenario with other random faults; ONLY selects tests.
set -eu
cd "$(dirname "$0")/.."
root=$PWD
version=3.7.5
sources=$root/.reference/robustness
output=$root/build/robustness
export GOFLAGS=-mod=mod CGO_ENABLED=0

copy_module() {
  local module=go.etcd.io/etcd/$1/v3@v$version
  go mod download "$module"
  cp -rT --no-preserve=mode "$(go env GOMODCACHE)/$module" "$1"
}

# replace FILE PATTERN TEXT
replace() {
  grep -qE "$2" "$1" || { echo "$1 of etcd $version lacks $2" >&2; exit 1; }
  sed -i -E "s/$2/$3/" "$1"
}

build_suite() {
  echo "building the robustness suite of etcd $version"
  rm -rf "$sources"
  mkdir -p "$sources"
  cd "$sources"
  copy_module tests
  copy_module pkg
  # The proxy between peers blocks when its queue of errors is full, and the suite does not read that queue.
  replace pkg/proxy/server.go 'chan error, 16\)' 'chan error, 1<<16)'
  cd tests
  # Failpoints are compiled into upstream's program. Kills, partitions and membership changes need none.
  replace framework/e2e/cluster.go 'GoFailEnabled = enabled' 'GoFailEnabled = false'
  # The verdict must not depend on the speed of the machine.
  replace robustness/traffic/traffic.go 'MinimalQPS: +[0-9]+' 'MinimalQPS: 5'
  # The module expects its siblings beside it, as in etcd's repository. The suite does not use the cache module.
  for sibling in $(awk '$2 == "=>" && $3 ~ /^\.\./ && $3 != "../pkg" { print $1 }' go.mod); do
    go mod edit -dropreplace="$sibling"
  done
  go mod edit -droprequire=go.etcd.io/etcd/cache/v3
  go test -c -vet=off -gcflags=all=-dwarf=false -o "$sources/suite" ./robustness
}

tools/build_etcd.sh $version
[ -x "$sources/suite" ] || build_suite

rm -rf "$output"
mkdir -p "$output/bin"
ln -s "$root/.reference/$version"/{etcdctl,etcdutl} "$output/bin"
cat >"$output/bin/etcd" <<END
#!/bin/sh
export ETCD_BEHAVE_AS=${version%.*}
exec "$root/.venv/bin/etcd" "\$@"
END
chmod +x "$output/bin/etcd"

echo "the log and the reports of failures are in build/robustness"
cd "$sources/tests/robustness"
export RESULTS_DIR=$output/reports
status=0
# The suite uses fixed ports, and may leave members running. Namespaces contain both.
unshare --user --map-root-user --net --pid --mount-proc --kill-child sh -c 'ip link set lo up && "$@"' sh \
  "$sources/suite" -bin-dir="$output/bin" -test.v -test.timeout=2h -test.count="${COUNT:-2}" \
  -test.run="${ONLY:-TestRobustnessExploratory}" >"$output/log" 2>&1 || status=$?

# A scenario is indented once, and its fault twice. A scenario can fail before it has chosen a fault.
awk '/^        --- / { print }
     /^        --- PASS/ { passed++ }
     /^    --- FAIL/ { failed++ }
     END { printf "%d passed, %d failed\n", passed, failed; exit !passed }' "$output/log"
exit $status
