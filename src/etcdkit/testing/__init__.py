"""etcd for tests: real members that start in a tenth of a second, with or without pytest (docs/develop/testing.md).

    from etcdkit.testing import EtcdCluster, EtcdServer, Link

Importing this package is cheap: the classes are loaded at first use.

Members use free ports on 127.0.0.1, and under 2 MB of temporary files. Those of another `executable` reserve space for
their log (upstream: 125 MB); the PATH is not searched for it. Members exit with the tests, even after a crash.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from etcdkit.throwaway.cluster import EtcdCluster as EtcdCluster
    from etcdkit.throwaway.link import Link as Link
    from etcdkit.throwaway.server import EtcdServer as EtcdServer

__all__ = ["EtcdCluster", "EtcdServer", "Link"]


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})


def __getattr__(name: str) -> object:
    if name == "EtcdServer":
        from etcdkit.throwaway.server import EtcdServer

        return EtcdServer
    if name == "EtcdCluster":
        from etcdkit.throwaway.cluster import EtcdCluster

        return EtcdCluster
    if name == "Link":
        from etcdkit.throwaway.link import Link

        return Link
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
