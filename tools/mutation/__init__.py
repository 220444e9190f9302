"""The mutation score of the simulator: see __main__.py, and docs/internals/simulator.md."""
