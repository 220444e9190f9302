#!/usr/bin/env bash
# Builds etcd's own load generator into .reference/benchmark, unless it is there. It needs Go.
set -eu
cd "$(dirname "$0")/.."
folder=$PWD/.reference/benchmark
[ -x "$folder/benchmark" ] && exit
command -v go >/dev/null || { echo "Go is missing: https://go.dev/dl" >&2; exit 1; }
echo "building etcd's benchmark tool into .reference/benchmark"
mkdir -p "$folder/source"
cd "$folder/source"
printf 'module load\n\ngo 1.27\n' >go.mod
export GOFLAGS=-mod=mod CGO_ENABLED=0
go get go.etcd.io/etcd/v3@v3.7.3
go build -gcflags=all=-dwarf=false -ldflags=-w -o "$folder/benchmark" go.etcd.io/etcd/v3/tools/benchmark
