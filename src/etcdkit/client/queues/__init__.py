"""The stored format of queues, and the rules of their takes and schedules. Callers send the requests."""
