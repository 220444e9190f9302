#!/usr/bin/env bash
# Prints the folder with Kubernetes' programs for `make kubernetes`: KUBE_BIN, or else conda-forge's, which it installs
# into build/kubernetes the first time.
set -eu
cd "$(dirname "$0")/.."
version=1.34
folder=${KUBE_BIN:-$PWD/build/kubernetes/bin}

if [ -z "${KUBE_BIN:-}" ] && [ ! -e build/kubernetes/complete ]; then
  if ! command -v micromamba >/dev/null; then
    echo "make kubernetes needs micromamba, to install Kubernetes $version from conda-forge; or set KUBE_BIN to a folder" \
      "with kubeadm, kube-apiserver, kube-controller-manager and kube-scheduler" >&2
    exit 1
  fi
  rm -rf build/kubernetes
  micromamba create --quiet --yes --prefix "$PWD/build/kubernetes" --override-channels --channel conda-forge \
    "kubernetes-server=$version" >&2
  touch build/kubernetes/complete
fi
for program in kubeadm kube-apiserver kube-controller-manager kube-scheduler; do
  [ -x "$folder/$program" ] || { echo "make kubernetes needs $folder/$program" >&2; exit 1; }
done
echo "$folder"
