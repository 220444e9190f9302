"""The installation that a program runs from: whether it has changed, and how to build it again."""
