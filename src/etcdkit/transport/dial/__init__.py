"""What all that connect to a member share. No module here imports asyncio; only `context` and `chains` import ssl."""
