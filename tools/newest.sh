#!/usr/bin/env bash
# Runs a command of make on the newest Python that pyproject.toml names, from conda-forge.
# `make test-newest` and .ci/run call it.
#
#   tools/newest.sh make test                       or any other targets
#   PYTHON_VERSION=3.13 tools/newest.sh make test   that version instead
#
# A checkout holds one build, so this one is made in a copy, below build/python-VERSION. Each call updates the copy.
set -eu -o pipefail
cd "$(dirname "$0")/.."

python=$PWD/.venv/bin/python
[ -x "$python" ] || python=${PYTHON:-python3}
if ! command -v micromamba >/dev/null; then
  echo "micromamba is missing: $* runs on $("$python" -V), not on a Python from conda-forge" >&2
  exec "$@"
fi

version=${PYTHON_VERSION:-$(grep -o 'Python :: 3\.[0-9]*' pyproject.toml | cut -d' ' -f3 | sort -V | tail -1)}
prefix=$PWD/build/python-$version/python
copy=$PWD/build/python-$version/checkout
[ -x "$prefix/bin/python" ] ||
  micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "python=$version"

list_sources() { git ls-files -z --cached --others --exclude-standard; }

# The copy reads this repository's history.
mkdir -p "$copy/.clients"
echo "gitdir: $(git rev-parse --absolute-git-dir)" >"$copy/.git"
(cd "$copy" && list_sources | xargs -0 rm -f)
# tar keeps the times, so only changes are compiled again. git also lists deleted files, until that is staged.
list_sources | tar --create --null --ignore-failed-read --files-from=- | tar --extract --directory="$copy"

# It shares the programs of others, and pytest's cache, from which `make test-rest` learns what `make test` has skipped.
for shared in .reference .clients/debian .pytest_cache; do
  mkdir -p $shared
  ln -sfT "$PWD/$shared" "$copy/$shared"
done

echo "$* runs on $("$prefix/bin/python" -V), in $copy"
cd "$copy"
# Earlier releases stay on the usual Python: on conda-forge's, 0.6.0 drops every HTTP/1.1 connection.
ETCDKIT_RELEASE_PYTHON=$python PYTHON=$prefix/bin/python exec "$@"
