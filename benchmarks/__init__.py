"""Benchmark of etcdkit and the real etcd, in turn on the same machine: `make bench`, or `python -m benchmarks --help`.

    __main__ > runner (rounds: A B A B ...) > scenario.measure(workbench, contender) > Sample > report

Scenarios, which `catalogue` lists:

    real        the load of real clusters: quiet TLS connections, a slow pace, large values
    everyday    a few dozen updates a second from Go's client
    disk        what that load writes to a block device, which `volumes` provides
    distance    5 ms between the members, through a relay
    requests    h2load, or our own client if each request needs another key
    secured     over TLS, and with a user's token
    cluster     three members, load to the leader
    failover    the longest put while the leader goes away; failover_chart, a command of its own, draws it
    fleet       2,000 clients of clientv3 through restarts, and the cost of a forwarded keep-alive
    stores      memory use, and the start with a large store
    full_size   routine work on the store of a Kubernetes cluster, at six scales
    large       maintenance of millions of small keys
    pauses      the longest pause of the event loop with such a store
    growth      the cost of a small request when the state is ten times as large
    storms      overload of members with 512 MiB
    starts      the CPU time of a member's start, and of etcdctl
    queues      the client's queue beside Procrastinate

Commands of their own:

    sweep       the CPU time of each feature through each interface, at two sizes
    paired      a small difference between two builds, or the cost of a flag
    queue_scale what a long queue costs an operator, and idle workers a job
    neighbours  a bystander beside fast, slow and hung clients
    key_tools   `etcdctl ls`, `export` and `import`

Shared:

    member, process, children, machine      start and measure the servers
    clients, go_clients, h2load, capacity   the load clients, each in its own process, and their own limit
    messages, access, relay, turns          requests, credentials, delays, and servers that take turns
    environments, postgresql                other projects' libraries, and their database
    memory_limit, private_disk              limits of memory and disk space
    member_urls                             a member's flags, its health, and a GET from it
    charts, panels, pictures, manual        SVG and tables for the manual

The tests use these modules too. No module here imports a test's.

README.md has the methods, and RESULTS.md the figures.
"""
