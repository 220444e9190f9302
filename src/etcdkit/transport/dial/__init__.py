"""What all that connect to a member share. For a fast start, `lookup`, `reasons` and `steps` do not import ssl."""
