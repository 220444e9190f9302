#!/usr/bin/env bash
# Installs etcdkit into conda-forge's Windows Python under wine, and runs tests/windows against our member on Linux.
# `make test-windows` calls it. It needs micromamba; as root on Debian, it installs wine. All else is in build/windows.
set -euo pipefail
cd "$(dirname "$0")/.."
folder=$PWD/build/windows

if ! command -v wine >/dev/null && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  apt-get update -qq
  apt-get install -y -qq --no-install-recommends wine wine64
fi
for program in wine micromamba; do
  command -v $program >/dev/null || { echo "make test-windows needs $program on the PATH" >&2; exit 1; }
done

# etcdkit requires 3.15. Until conda-forge's Windows build of it can be had, the client is tested on this one.
version=3.14
python=$folder/python/python.exe
[ -f "$python" ] || micromamba create -y -q -p "$folder/python" --platform win-64 --override-channels -c conda-forge python=$version
rm -rf "$folder/python/lib" # micromamba puts pip there as on Linux, and wine would confuse it with Lib
# Linux's pip downloads, so that wine needs no network settings. It does not see that pytest needs colorama on Windows.
.venv/bin/python -m pip install -q --disable-pip-version-check --upgrade --no-compile --only-binary=:all: \
  --platform=win_amd64 --python-version=$version --target="$folder/python/Lib/site-packages" \
  pip setuptools pytest pytest-timeout colorama protobuf h2
# Wine 8 crashes in both, and Python can do without them.
echo 'import _winapi, sys; del _winapi.CopyFile2; sys.modules["_wmi"] = None' >"$folder/python/Lib/site-packages/wine.pth"
cp tests/windows/like_python_315.py "$folder/python/Lib/site-packages/sitecustomize.py"

# The overrides keep wine from offering to download Mono and Gecko, and from adding entries to the desktop's menu.
export WINEPREFIX=$folder/prefix WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe=' LC_ALL=C.UTF-8
trap 'wineserver --kill || true' EXIT # only that of this prefix

rm -rf "$folder/source"
mkdir "$folder/source"
git ls-files -z --cached --others --exclude-standard src setup.py pyproject.toml MANIFEST.in README.md |
  xargs -0 cp --parents --target-directory="$folder/source"
# Python under wine cannot use a file as its standard output.
{
  wine winecfg -v win10
  wine "$python" -m pip install -q --no-index --no-build-isolation --no-compile --no-warn-script-location \
    --ignore-requires-python ./build/windows/source
  .venv/bin/python tests/windows/with_member.py .venv/bin/etcd wine "$python"
} </dev/null 2>&1 | cat
