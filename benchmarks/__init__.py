"""Benchmark of etcdkit and the real etcd, in turn on the same machine: `make bench`, or `python -m benchmarks --help`.

    __main__ > runner (rounds: A B A B ...) > scenario.measure(workbench, contender) > Sample > report

    real        the load of real clusters: quiet TLS connections, a slow pace, large values
    distance    5 ms between the members, through a relay
    requests    h2load, or our own client if each request needs another key
    secured     over TLS, and with a user's token
    cluster     three members, load to the leader
    failover    the longest put while the leader goes away; failover_chart, a command of its own, draws it
    fleet       2,000 clients of clientv3 through restarts, and the cost of a forwarded keep-alive
    watches     one put, and a thousand watchers
    stores      memory use, and the start with a large store
    full_size   routine work on the store of a Kubernetes cluster, at four scales
    clients     the load clients, each in its own process, and the empty server that measures their limit
    paired      a command of its own: a small difference between two builds, or the cost of a flag

How to read the results, and what they do not show: docs/start/benchmarks.md.
"""
