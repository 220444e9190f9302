"""Work on an event loop: who owns a task, how long it may run, and where its failure goes."""
