#!/usr/bin/env bash
# Builds the real etcd, etcdctl and etcdutl of VERSION (3.6.18, for example) from their public source, into
# .reference/VERSION. It needs Go, and takes about two minutes. What is there already is kept.
set -eu
cd "$(dirname "$0")/.."
version=$1
folder=$PWD/.reference/$version
[ -x "$folder/etcdutl" ] && exit
command -v go >/dev/null || { echo "Go is missing: https://go.dev/dl" >&2; exit 1; }
echo "building etcd $version into .reference/$version"
mkdir -p "$folder/source"
cd "$folder/source"
printf 'module judge\n\ngo 1.27\n' >go.mod
export GOFLAGS=-mod=mod CGO_ENABLED=0
# The compiler takes more memory, and less time.
export GOGC=${GOGC:-400}
source=go.etcd.io/etcd
go get $source/server/v3@v"$version" $source/etcdctl/v3@v"$version" $source/etcdutl/v3@v"$version"
# Without debug information it builds faster; the machine code is the same.
build() { go build -gcflags=all=-dwarf=false -ldflags=-w -o "$folder/$1" "$source/$2/v3"; }
build etcd server
build etcdctl etcdctl
build etcdutl etcdutl
