"""Regular backups: full archives, incremental archives, and metrics about them."""
