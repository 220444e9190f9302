"""The mutation score of the simulator: see __main__.py, and sim/README.md."""
