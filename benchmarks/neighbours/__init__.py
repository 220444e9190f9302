"""The table of neighbours against bystanders. benchmarks/README.md describes the method."""
