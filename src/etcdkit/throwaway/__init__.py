"""Throwaway members and clusters on this machine, for the fixtures in `testing` and for `etcd demo`."""
