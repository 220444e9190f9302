"""The CPU time of each feature through each interface, at two sizes, beside the fastest peer.

    __main__ > measure (one row: prepare, warm up, take turns) > report > manual

    row         what a row is, and what it is given
    shapes      keys and values, drawn from the seed
    servers     the members that rows measure
    programs    whole processes that rows measure
    libraries   the Python clients that rows measure; `client_loads` runs in their interpreters
    calls       gRPC and HTTP requests
    rows        the table, one module for each interface

The method is in benchmarks/README.md.
"""
