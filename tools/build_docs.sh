#!/usr/bin/env bash
# Builds the documentation site into build/site. `make docs` calls it. Its tools have an environment of their own.
set -eu
cd "$(dirname "$0")/.."
tools=build/docs-tools
python=${PYTHON:-python3}
[ -x $tools/bin/python ] || "$python" -m venv $tools

# What the extra `docs` says: the site needs the sources of the package, but not the package.
wanted=$($tools/bin/python -c '
import tomllib
print("\n".join(tomllib.load(open("pyproject.toml", "rb"))["project"]["optional-dependencies"]["docs"]))')
if [ "$wanted" != "$(cat $tools/wanted 2>/dev/null)" ]; then
  echo "$wanted" | $tools/bin/python -m pip install -q --disable-pip-version-check -r /dev/stdin
  echo "$wanted" >$tools/wanted
fi

# Ruff, which lays out the signatures, is looked for on the PATH. With --quiet, --strict would miss all warnings.
PATH="$PWD/$tools/bin:$PATH" NO_MKDOCS_2_WARNING=1 mkdocs build --strict "$@"
# Opened as files, the pages have no search, and their links lead to folders.
echo "built: build/site. To read it: python3 -m http.server --bind 127.0.0.1 --directory build/site"
