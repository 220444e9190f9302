"""What fills a store: keys and bytes by prefix, for `etcdctl usage`, `etcdutl snapshot usage` and the dashboard."""
