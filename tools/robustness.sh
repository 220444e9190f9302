#!/usr/bin/env bash
# Runs etcd's own robustness suite against this checkout. The Makefile calls it. It needs Go and user namespaces.
#
# The suite injects faults under load, and checks the history against its model of etcd. It is built from its Go module
# into .reference/robustness. tests/robustness has the failpoints, and chooses the scenarios.
#
#   COUNT=10      runs each fault ten times instead of once. Above 1, it adds the scenarios of upstream's past bugs.
#   ONLY=compact  runs the faults whose names match this regular expression
set -eu
cd "$(dirname "$0")/.."
root=$PWD
version=3.7.5
older_version=3.6.18
count=${COUNT:-1}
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
  cp "$root/tests/robustness/each_fault_test.go" robustness
  echo 'var All = allFailpoints' >>robustness/failpoint/failpoint.go
  # A follower needs a snapshot only after some 800 writes. A busy machine takes more than a minute for them.
  replace robustness/failpoint/failpoint.go 'triggerTimeout = time.Minute' 'triggerTimeout = 3 * time.Minute'
  # If this compaction times out, the suite leaves it out of the history, although it may take effect.
  replace robustness/failpoint/trigger.go 'WithTimeout\(ctx, time.Second\)' 'WithTimeout(ctx, triggerTimeout)'
  # A cancelled watch does not end while its member is down. So the suite would hang if a member fails to start again.
  replace robustness/client/watch.go 'c.RequestProgress\(ctx\)' 'if closing { continue resetWatch }; &'
  # The module expects its siblings beside it, as in etcd's repository. The suite does not use the cache module.
  for sibling in $(awk '$2 == "=>" && $3 ~ /^\.\./ && $3 != "../pkg" { print $1 }' go.mod); do
    go mod edit -dropreplace="$sibling"
  done
  go mod edit -droprequire=go.etcd.io/etcd/cache/v3
  GOGC=${GOGC:-400} go test -c -vet=off -gcflags=all=-dwarf=false -o "$suite" ./robustness
}

write_programs() {
  mkdir -p "$output/bin"
  ln -s "$root/.reference/$version"/{etcdctl,etcdutl} "$output/bin"
  # The suite asks for the version many times in each scenario.
  "$root/.venv/bin/etcd" --behave-as="${version%.*}" --version >"$output/version"
  cat >"$output/bin/etcd" <<END
#!/bin/sh
[ "\$1" = --version ] && exec cat "$output/version"
export ETCD_BEHAVE_AS=${version%.*} PYTHONPATH="$root"
exec "$root/.venv/bin/python" -m tests.robustness.launcher "\$@"
END
  # Upstream cannot open our store. So a downgrade exports the directory first, as the manual says.
  cat >"$output/bin/etcd-last-release" <<END
#!/bin/sh -e
data=\$(printf '%s\n' "\$@" | sed -n 's/^--data-dir=//p')
if [ -e "\$data/member/snap/db-lock" ]; then
  "$root/.venv/bin/etcdutl" export-data-dir "\$data.export" --data-dir "\$data"
  rm -r "\$data"
  mv "\$data.export" "\$data"
fi
exec "$root/.reference/$older_version/etcd" "\$@"
END
  chmod +x "$output/bin/etcd" "$output/bin/etcd-last-release"
}

# A skipped run counts as failed: the suite skips if a member does not serve its failpoints.
print_table() {
  awk '/^    --- / {
         name = $3; sub(/^[^\/]*\//, "", name)
         if (!runs[name]++) names[++count] = name
         total++
         if ($2 != "PASS:") { failures[name]++; failed++ }
       }
       END {
         printf "%-48s %4s %6s\n", "fault", "runs", "failed"
         for (i = 1; i <= count; i++) printf "%-48s %4d %6d\n", names[i], runs[names[i]], failures[names[i]]
         printf "%d runs, %d failed\n", total, failed
         exit (failed || !total)
       }' "$output/log"
}

tools/build_etcd.sh $version
tools/build_etcd.sh $older_version
suite=$sources/suite-$(cat tools/robustness.sh tests/robustness/each_fault_test.go | sha256sum | cut -c-16)
[ -x "$suite" ] || build_suite
rm -rf "$output"
write_programs

echo "the log and the reports of failures are in build/robustness"
cd "$sources/tests/robustness"
# EXPECT_DEBUG adds the lines that the members log.
export RESULTS_DIR=$output/reports EXPECT_DEBUG=true
tests=TestEachFault
[ "$count" = 1 ] || tests='(TestEachFault|TestPastBugs)'
status=0
# The suite uses fixed ports, and may leave members running. Namespaces contain both.
unshare --user --map-root-user --net --pid --mount-proc --kill-child sh -c 'ip link set lo up && "$@"' sh \
  "$suite" -bin-dir="$output/bin" -test.v -test.timeout="${count}h" -test.count="$count" \
  -test.run="$tests/(${ONLY:-.})" >"$output/log" 2>&1 || status=$?
print_table
exit $status
