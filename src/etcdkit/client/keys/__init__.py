"""Folders, histories, exports and imports, for the clients, etcdctl and the dashboard. Callers send the requests."""
