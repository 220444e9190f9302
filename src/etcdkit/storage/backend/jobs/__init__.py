"""Long operations of a running backend, which advance step by step."""
