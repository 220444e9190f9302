"""etcd for tests: real members that start in a tenth of a second, with or without pytest (docs/develop/testing.md).

    from etcdkit.testing import EtcdCluster, EtcdServer, Link

Importing this package is cheap: the classes are loaded at first use.

Members use free ports on 127.0.0.1, and under 2 MB of temporary files. Those of another `executable` reserve space for
their log (upstream: 125 MB); the PATH is not searched for it. Members exit with the tests, even after a crash.
"""

__lazy_modules__ = ["etcdkit.throwaway.cluster", "etcdkit.throwaway.link", "etcdkit.throwaway.server"]

from etcdkit.throwaway.cluster import EtcdCluster as EtcdCluster
from etcdkit.throwaway.link import Link as Link
from etcdkit.throwaway.server import EtcdServer as EtcdServer

__all__ = ["EtcdCluster", "EtcdServer", "Link"]
