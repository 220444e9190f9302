"""Exports the keys below a prefix to a file, and imports such a file."""
