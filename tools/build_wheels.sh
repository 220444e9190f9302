#!/usr/bin/env bash
# Fills dist/: the sources, a compiled wheel, and a py3-none-any wheel, which runs on h2, for all other systems.
# `make wheels` calls it.
#
#   tools/build_wheels.sh                             for PYTHON, or else python3
#   PYTHONS="/opt/python/bin/python3 python3.15" ...  for each of these interpreters instead
#   DIST=/tmp/wheels ...                              that folder instead
#   ETCDKIT_PURE=1 ...                                nothing is compiled by mypyc: quicker to build, slower to run
#
# The compiled wheels contain libnghttp2 (auditwheel puts it in), so they need no compiler and no Debian package.
# They run where glibc is at least as new as the name of the wheel says: build on an old system to reach more of them.
set -eu
cd "$(dirname "$0")/.."

dist=${DIST:-dist}
pythons=${PYTHONS:-${PYTHON:-python3}}
for python in $pythons; do
  "$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' ||
    { echo "etcdkit needs Python 3.15 or newer: name it, as in PYTHON=python3.15" >&2; exit 1; }
done

set -- $pythons
tools=build/wheel-tools-$("$1" -c 'import sys; print(sys.implementation.cache_tag)')
[ -x $tools/bin/auditwheel ] || { "$1" -m venv $tools && $tools/bin/pip install -q build auditwheel patchelf 'setuptools>=84'; }
export PATH="$PWD/$tools/bin:$PATH"

raw=$(mktemp -d)
trap 'rm -rf "$raw"' EXIT
rm -rf "$dist"/etcdkit-*
# Packing compiles nothing: setuptools is enough.
python -m build --sdist --no-isolation --skip-dependency-check --outdir "$dist" . >"$raw/log" || { cat "$raw/log"; exit 1; }
for python in $pythons; do
  echo "building for $("$python" -V): a few minutes"
  # From the packed sources, so that nothing of the checkout can slip in.
  ETCDKIT_PURE=${ETCDKIT_PURE:-0} "$python" -m pip wheel -q --no-deps --wheel-dir "$raw" "$dist"/etcdkit-*.tar.gz
  # pip also succeeds without the binding.
  python -m zipfile -l "$raw"/*.whl | grep 'http2/_nghttp2\..*\.so ' >/dev/null ||
    { echo "the wheel has no binding: $python lacks its headers, gcc or libnghttp2-dev" >&2; exit 1; }
  auditwheel repair --wheel-dir "$dist" "$raw"/*.whl >"$raw/log" 2>&1 || { cat "$raw/log"; exit 1; }
  rm "$raw"/*.whl
done
ETCDKIT_NO_EXTENSIONS=1 python -m pip wheel -q --no-deps --no-build-isolation --wheel-dir "$dist" "$dist"/etcdkit-*.tar.gz
ls -sh "$dist"
