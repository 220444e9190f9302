"""The Python client of etcd, synchronous and asynchronous: `from etcdkit import Client`, `AsyncClient`.

values, operations, space, options, errors    shared by both halves, as are writes, deadlines and log
aio                                           the asynchronous half, by hand
sync                                          the synchronous half, generated from it
contexts                                      the file of named settings, shared with etcdctl
rpc                                           the thin client below: single requests with protobuf messages
core                                          the rules for failures, tokens, retries and watches, without I/O
keys                                          folders, histories and exports, shared with etcdctl and the dashboard
"""
