"""Reads and checks an LMDB file without LMDB, which ends the process at a corrupt page."""
