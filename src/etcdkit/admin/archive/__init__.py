"""Archives: the files of `etcdctl snapshot save`, read without a server."""
