"""The multi-version key-value store. `store.py` has the map of this package."""
