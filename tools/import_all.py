"""Imports each module of etcdkit, so that Python saves the bytecode of the libraries that they use.

`tools/setup.sh` runs it. To compile all installed libraries would take much longer: most are never imported.
"""

import pkgutil
import sys
from contextlib import suppress
from importlib import import_module

import etcdkit
from etcdkit.embed.libraries import SERVER_LIBRARIES


def main() -> None:
    sys.dont_write_bytecode = False
    own = [module.name for module in pkgutil.walk_packages(etcdkit.__path__, "etcdkit.")]
    for name in [*own, *SERVER_LIBRARIES]:  # some libraries are imported only within functions
        if not name.endswith("__main__"):
            with suppress(ImportError):  # it needs an extra that is not installed
                import_module(name)


if __name__ == "__main__":
    main()
