"""A data directory: `inspect` reads it, `decide` makes a plan or a refusal, and `act` carries out the plan."""
