#!/usr/bin/env bash
# Sets up one input of `make deploy-test` in build/deploy, unless it is there, and prints its folder. The tests call it.
#
#   tools/deploy.sh base       a minimal Debian 12 with conda-forge's Python; also installs QEMU and container engines here
#   tools/deploy.sh guest      the same with systemd, a kernel, and Debian's etcd package as a file
#   tools/deploy.sh python     in place of the image's base: its release of Debian, with its Python from conda-forge
#   tools/deploy.sh node       Kubernetes and CoreDNS from conda-forge
#   tools/deploy.sh storage    rclone and MinIO from conda-forge
#
# All but `storage` need root, on Debian 12 for x86-64. To get newer packages, remove build/deploy.
set -eu
cd "$(dirname "$0")/.."
folder=$PWD/build/deploy/$1
export DEBIAN_FRONTEND=noninteractive

fail() {
  echo "make deploy-test needs $1" >&2
  exit 1
}

install_tools() {
  [ "$(id -u) $(uname -m)" = "0 x86_64" ] || fail "root on x86-64"
  missing=
  for pair in debootstrap:debootstrap qemu-system-x86_64:qemu-system-x86 mkfs.ext4:e2fsprogs buildah:buildah \
    podman:podman podman-compose:podman-compose /usr/lib/podman/netavark:netavark \
    /usr/lib/podman/aardvark-dns:aardvark-dns catatonit:catatonit containerd:containerd runc:runc iptables:iptables \
    /usr/lib/cni/bridge:containernetworking-plugins; do
    command -v "${pair%:*}" >/dev/null || missing="$missing ${pair#*:}"
  done
  [ -n "$missing" ] || return 0
  command -v apt-get >/dev/null || fail "these packages (Debian's names):$missing"
  apt-get update -qq
  # shellcheck disable=SC2086
  apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends $missing
}

# The namespaces end with the script, so no mount or process is left.
inside() { unshare --pid --fork --mount-proc --root="$folder" env LC_ALL=C sh -ec "$1"; }

bootstrap() {
  unshare --mount debootstrap --variant=minbase --include=netbase "$1" "$folder"
  echo force-unsafe-io >"$folder/etc/dpkg/dpkg.cfg.d/unsafe-io"
  cp /etc/hosts "$folder/etc/"
  # pip trusts the same authorities as on this machine, for example that of a company's proxy.
  cp "${PIP_CERT:-/etc/ssl/certs/ca-certificates.crt}" "$folder/etc/pip-ca.crt"
  printf '[global]\ncert = /etc/pip-ca.crt\n' >"$folder/etc/pip.conf"
}

from_conda_forge() {
  command -v micromamba >/dev/null || fail "micromamba, to install from conda-forge"
  micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$@"
}

# with_python DEBIAN PYTHON
with_python() {
  bootstrap "$1"
  inside 'apt-get clean'
  # Not in /usr/local itself, where its libraries would hide those of Debian.
  from_conda_forge "$folder/opt/python" --always-copy --relocate-prefix /opt/python "python=$2"
  ln -s /opt/python/bin/python{,3,"$2"} "$folder/usr/local/bin/"
}

make_base() { with_python bookworm 3.15; }

make_guest() {
  base=$(tools/deploy.sh base)
  cp -a "$base" "$folder"
  # This kernel needs no initrd and no modules for NVMe and ext4.
  # shellcheck disable=SC2016
  inside 'apt-get install -y -qq --no-install-recommends systemd systemd-sysv udev dbus adduser openssl
    apt-get clean
    cd /srv
    apt-get download -qq etcd-server $(apt-cache depends linux-image-cloud-amd64 | sed -n "s/.*Depends: //p")
    dpkg-deb --fsys-tarfile linux-image-*.deb | tar -xO --wildcards "./boot/vmlinuz-*" >/vmlinuz
    rm linux-image-*.deb'
}

make_python() {
  tag=$(sed -n 's/^FROM .*python:\([^ ]*\)$/\1/p' contrib/Containerfile)
  with_python "${tag##*-}" "${tag%%-*}"
}

make_node() { from_conda_forge "$folder" --no-deps kubernetes-{server,node,client}=1.34 coredns; }

make_storage() { from_conda_forge "$folder" --no-deps minio-server rclone; }

[ "$1" = storage ] || install_tools >&2
if [ ! -e "$folder.complete" ]; then
  rm -rf --one-file-system "$folder"
  mkdir -p build/deploy
  "make_$1" >&2
  touch "$folder.complete"
fi
echo "$folder"
