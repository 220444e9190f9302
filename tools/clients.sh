#!/usr/bin/env bash
# Sets up the programs of others that tests need, as far as this machine and this user allow. The Makefile calls it.
#
#   tools/clients.sh NAME...  the names are those of the function `has`, and these two:
#
#   quick    for `make test`: the etcd 3.4 of Debian 12
#   rest     for `make test-rest`: also Prometheus, vip-manager, HAProxy, nginx, Helm and our previous release; as root
#            PostgreSQL and Chromium; with Go, its etcd 3.5, 3.6 and 3.7, and the scenarios of its raft library
#
# Helm, and Java with Maven, come from conda-forge, and need micromamba.
# Node is not installed: Debian's npm needs hundreds of packages.
#
# Prints the names of what is available afterwards. If they are exported as ETCDKIT_MUST_HAVE, tests that miss one of them
# fail instead of being skipped. What cannot be had is named on standard error; the exit code is 0 even then.
#
# Nothing is started: no PostgreSQL cluster is created, and the other servers are only unpacked, into .clients/debian.
cd "$(dirname "$0")/.."
folder=.clients/debian
raft=go.etcd.io/raft/v3@v3.7.0
java=25

has() {
  case $1 in
    etcd34) [ -x $folder/usr/bin/etcd ] && $folder/usr/bin/etcdctl version | grep 'etcdctl version: 3\.4\.' ;;
    prometheus) command -v prometheus && command -v promtool || [ -x $folder/usr/bin/promtool ] ;;
    vipmanager) command -v vip-manager || [ -x $folder/usr/bin/vip-manager ] ;;
    haproxy | nginx) PATH=$PATH:$folder/usr/sbin LD_LIBRARY_PATH=$(echo $folder/usr/lib/*-linux-*) "$1" -v ;;
    postgresql) ls /usr/lib/postgresql/*/bin/initdb ;;
    helm) command -v helm || .clients/helm/bin/helm version ;;
    # Maven compiles nothing, so its own Java does not matter.
    java) (PATH=$PWD/.clients/java/bin:$PATH && javac --release $java --version && command -v java && command -v mvn) ;;
    chromium) command -v chromium ;;
    nss) command -v certutil && command -v pk12util ;;
    spin) PATH=$folder/usr/bin:$PATH spin -V | grep '^Spin Version' ;;
    node) command -v node && command -v npm && timeout 20 npm view etcd3@1.1.2 version ;;
    etcd-*) [ -x ".reference/${1#etcd-}/etcdutl" ] ;;
    benchmark) [ -x .reference/benchmark/benchmark ] ;;
    raft-scenarios) [ -d .reference/raft-scenarios ] ;;
    release) .venv/bin/python -c 'from tools.releases import PREVIOUS, find_etcd; assert find_etcd(PREVIOUS)' ;;
  esac
} >/dev/null 2>&1

get() {
  case $1 in
    # Other releases of Debian have another etcd in that package.
    etcd34) update && apt-cache show --no-all-versions etcd-server | grep -q '^Version: 3\.4\.' && unpack etcd-server etcd-client ;;
    prometheus | spin) unpack "$1" ;;
    vipmanager) unpack vip-manager ;;
    # With the libraries that this machine lacks.
    haproxy | nginx) update && unpack "$1" $(apt-get install -s --no-install-recommends "$1" | awk '/^Inst lib/ { print $2 }') ;;
    postgresql)
      install postgresql-common || return
      sed -i 's/^#\?create_main_cluster.*/create_main_cluster = false/' /etc/postgresql-common/createcluster.conf
      install postgresql ;;
    helm) from_conda_forge helm --no-deps kubernetes-helm=4 ;;
    # Debian 12 has only Java 17.
    java) from_conda_forge java openjdk=$java maven || echo "the tests need Java $java or newer, and Maven" ;;
    chromium) install chromium ;;
    # They give Chromium its certificates.
    nss) install libnss3-tools ;;
    etcd-*) tools/build_etcd.sh "${1#etcd-}" ;;
    benchmark) tools/build_benchmark.sh ;;
    release) .venv/bin/python -m tools.releases previous ;;
    raft-scenarios)
      command -v go >/dev/null && go mod download $raft && mkdir -p .reference &&
        cp -rT --no-preserve=mode "$(go env GOMODCACHE)/$raft" .reference/raft-scenarios.new &&
        mv .reference/raft-scenarios.new .reference/raft-scenarios ;;
  esac
}

from_conda_forge() {
  command -v micromamba >/dev/null &&
    micromamba create --quiet --yes --prefix "$PWD/.clients/$1" --override-channels --channel conda-forge "${@:2}"
}

# An ordinary user cannot update the lists of packages, but can download with those that are there.
update() {
  command -v apt-get >/dev/null || return
  [ "$(id -u)" != 0 ] || [ -n "${is_updated:-}" ] || apt-get update -qq
  is_updated=1
}

install() {
  [ "$(id -u)" = 0 ] && update && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

unpack() {
  update && mkdir -p $folder || return
  for package in "$@"; do
    (cd $folder && apt-get download -qq "$package" && dpkg-deb -x "$package"_*.deb . && rm "$package"_*.deb) || return
  done
  # Some libraries come in lib, which on Debian itself is a link to usr/lib.
  [ ! -d $folder/lib ] || { cp -a $folder/lib $folder/usr/ && rm -r $folder/lib; }
}

provide() {
  for what in "$@"; do
    if has "$what" || { get "$what" >&2; has "$what"; }; then
      echo "$what"
    else
      echo "$what cannot be had here: its tests are skipped" >&2
    fi
  done
}

built=() fetched=()
for name in "$@"; do
  case $name in
    quick) fetched+=(etcd34) ;;
    rest)
      built+=(etcd-3.5.37 etcd-3.6.18 etcd-3.7.5 raft-scenarios)
      fetched+=(etcd34 prometheus vipmanager haproxy nginx postgresql chromium nss node helm release) ;;
    etcd-* | benchmark | raft-scenarios) built+=("$name") ;;
    *) fetched+=("$name") ;;
  esac
done
# Go compiles while apt waits for the network and the disk.
provide "${built[@]}" &
provide "${fetched[@]}"
wait
