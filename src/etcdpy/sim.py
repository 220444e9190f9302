"""Forwards `python -m etcdpy.sim` to `python -m sim`."""

import sys
import warnings

from sim.__main__ import main

if __name__ == "__main__":
    warnings.warn("python -m etcdpy.sim is deprecated: use python -m sim", DeprecationWarning, stacklevel=1)
    sys.exit(main())
