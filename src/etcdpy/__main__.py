"""Forwards `python -m etcdpy` to `python -m etcdkit`."""

import warnings

from etcdkit.cli.programs import etcd

if __name__ == "__main__":
    warnings.warn("python -m etcdpy is deprecated: use python -m etcdkit", DeprecationWarning, stacklevel=1)
    etcd()
