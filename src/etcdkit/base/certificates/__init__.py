"""Reads certificates and keys, without the cost of importing a cryptography library."""
