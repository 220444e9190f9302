"""The live key-value store: LMDB under a write buffer. Start reading at `backend.py`."""
