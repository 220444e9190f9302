"""The earlier releases that tests run. `python -m tools.releases VERSION...` installs them; `previous` is the last."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Final

from tools.environment import REPOSITORY, create_release

# The newest first.
COMMITS: Final = {
    "1.1.0": "bf81a5fa",
    "1.0.0": "d2ee36ba",
    "0.7.0": "5d71f522",
    "0.6.0": "27e0eaac",
    "0.5.0": "92a889b3",
    "0.4.1": "1663e98c",
    "0.3.0": "98d4c3d0",
}
PREVIOUS: Final = next(iter(COMMITS))


def find_etcd(version: str) -> Path | None:
    """Return the `etcd` of that release, if it is installed completely."""
    folder = _folder_of(version)
    return folder / "bin/etcd" if (folder / "installed").exists() else None


def _folder_of(version: str) -> Path:
    return REPOSITORY / "build" / f"env-release-{COMMITS[version]}"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.releases", description=__doc__)
    parser.add_argument("versions", nargs="+", choices=["previous", *COMMITS])
    for name in parser.parse_args().versions:
        version = PREVIOUS if name == "previous" else name
        create_release(_folder_of(version), COMMITS[version])


if __name__ == "__main__":
    main()
