"""Reads what is left in a corrupt store, for the offline rescue."""
