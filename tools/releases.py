"""The earlier release that tests run. `python -m tools.releases previous` installs it."""

import argparse
from pathlib import Path
from typing import Final

from tools.environment import REPOSITORY, create_release

# A rollback, and a cluster of two releases, are promised only for the previous one.
COMMITS: Final = {"2.0.0": "3cb84522"}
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
