"""What must hold: rules for each step, models of the answers, and the verdict at the end of a run."""
