"""All processes that run for months, beside a cluster whose certificates, addresses and members change."""
